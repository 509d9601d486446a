// Derives from a rule group's namespace where the group comes from.

export const UI_PREFIX = 'ui:';

export const DEFAULT_NAMESPACE = `${UI_PREFIX}rules`;

export const isEditable = (namespace: string) => namespace.startsWith(UI_PREFIX);

export function originOf(namespace: string): string {
  if (isEditable(namespace)) return 'Made in the web UI';
  return namespace.startsWith('kubernetes:')
    ? 'From Kubernetes, read-only'
    : 'From a file or the API, read-only';
}
