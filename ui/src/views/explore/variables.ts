// Finds the variables of dashboards in a query that was pasted into Explore.

/** In `label_replace`, `$1` and `$name` may stand for a group of the regular expression. */
export const variableIn = (query: string) =>
  query
    .match(/\$(\{[a-z_][\w:]*\}|[a-z_]\w*)/gi)
    ?.find((name) => !query.includes(`<${name.replace(/\W/g, '')}>`));
