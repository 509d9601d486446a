// The URL parameters of each query in Explore: `shape` for the first, `shape2` for the second, and so on.

export const CHOICES = ['shape', 'only', 'without', 'filter', 'sight', 'expected', 'odd', 'at'] as const;

export const paramOf = (choice: (typeof CHOICES)[number], index: number) =>
  index === 0 ? choice : `${choice}${index + 1}`;
