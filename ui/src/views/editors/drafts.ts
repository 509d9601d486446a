// Unsaved rule groups and notification configurations.

import { Drafts } from '../../drafts';

/** A stored document. */
export interface Version {
  text: string;
  etag: string;
  /** Who has saved it and when, as far as the audit log says. */
  saved?: { by: string; atMs: number };
}

export interface RuleDraft {
  /** The address of its editor. */
  url: string;
  tenant: string;
  namespace: string;
  text: string;
  /** The group that saving replaces. A new group has none. */
  base: (Version & { name: string }) | undefined;
}

export interface StoredConfig extends Version {
  templates: Record<string, string>;
  /** Whether the configuration was saved in the web UI. If not, it comes from a file and is read-only here. */
  isFromWebUi: boolean;
}

export interface ConfigDraft {
  text: string;
  templates: Record<string, string>;
  /** The configuration that saving replaces, if the tenant has one. */
  base: StoredConfig | undefined;
  /**
   * The text of the configuration, including the input of the open dialog. It replaces `text` when the user
   * leaves the view.
   */
  entered?: string | undefined;
  /** The last text that the node has checked, and the same without typed secrets. Only the latter survives a reload. */
  checked?: { text: string; withoutSecrets: string };
  /** Whether a reload has lost the changes that were made after the text in `checked`. */
  isPartial?: boolean;
}

export const ruleDrafts = new Drafts<RuleDraft>('rules', {
  hasWork: () => true,
  kept: (draft) => draft,
  restored: (draft) => draft,
});

/** What the node puts in place of a secret that was typed in. */
const FORGOTTEN_SECRET = /<secret>#0\b/;

const isChecked = ({ text, entered = text, checked }: ConfigDraft) => checked?.text === entered;

/** The drafts of notification configurations, keyed by tenant. */
export const configDrafts = new Drafts<ConfigDraft>('notifications', {
  hasWork: () => true,
  kept: (draft) => ({
    text: draft.checked?.withoutSecrets ?? draft.base?.text ?? '',
    templates: draft.templates,
    base: draft.base,
    isPartial: !isChecked(draft),
  }),
  isWhole: (draft) => isChecked(draft) && !FORGOTTEN_SECRET.test(draft.checked?.withoutSecrets ?? ''),
  restored: (draft) => ({ ...draft, checked: { text: draft.text, withoutSecrets: draft.text } }),
});
