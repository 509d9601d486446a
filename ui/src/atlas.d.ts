/** Made by `atlas.ts` when the page is built. */
declare module 'virtual:atlas' {
  /** All countries as one path of SVG. */
  export const OUTLINE: string;
  /** Where the middle of a country is, by its two capital letters. */
  export const COUNTRIES: Record<string, [number, number]>;
}
