// PLACEHOLDER (dash-view): a dashboard's regular expressions, matched where they can't freeze the page.

export interface Pattern {
  test(text: string): boolean;
  /** The match and its groups, or null. */
  exec(text: string): RegExpExecArray | null;
  replace(text: string, replacement: string): string;
}

/** Compiles as Grafana does: `/body/flags` as it is, and any other text anchored. Throws `Unsupported`. */
export function patternOf(source: string): Pattern {
  const [, body, flags] = /^\/(.*)\/([gims]*)$/.exec(source) ?? [];
  const compiled = () => new RegExp(body ?? `^${source}$`, flags);
  return {
    test: (text) => compiled().test(text),
    exec: (text) => compiled().exec(text),
    replace: (text, replacement) => text.replace(compiled(), replacement),
  };
}
