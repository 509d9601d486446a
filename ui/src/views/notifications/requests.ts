// The requests of the Notifications view. They add and remove the line that says who owns the configuration.

import { type ApiResponse, get, request } from '../../api';
import { object, text as textOf } from '../../dashboard/read';
import type { Checked, Diagnostic, TestedIntegration } from '../../openapi';
import type { ConfigDraft, StoredConfig } from '../editors/drafts';
import { changeAt, fetchVersion } from '../editors/revisions';
import { storedYaml } from '../editors/yaml';

const URL = './alertmanager/api/v1/alerts';

export const OWNER_LINE = '# managed-by: web-ui';

export const withOwnerLine = (text: string) => `${OWNER_LINE}\n${text}`;

/** Replaces the named masks of secrets with a plain `<secret>`, as the API shows them by default. */
export const withPlainMasks = (text: string) => text.replace(/<secret>#[0-9a-f]+/g, '<secret>');

export async function fetchConfig(tenant: string, signal?: AbortSignal): Promise<StoredConfig | undefined> {
  const version = await fetchVersion(`${URL}?masks=named`, { tenant, signal });
  if (!version) return undefined;
  const body = storedYaml(version.text);
  const whole = textOf(body['alertmanager_config']);
  const [first = ''] = whole.split('\n', 1);
  const isFromWebUi = first.trimEnd() === OWNER_LINE;
  const files = Object.entries(object(body['template_files']));
  return {
    ...version,
    text: isFromWebUi ? whole.slice(first.length + 1) : whole,
    templates: Object.fromEntries(files.map(([name, content]) => [name, textOf(content)])),
    isFromWebUi,
  };
}

/** What an AlertmanagerConfig of Kubernetes adds to the configuration. */
export interface Fragment {
  name: string;
  text: string;
}

interface ConfigInForce {
  /** The configuration with its fragments, and without Quorate's own keys. */
  original: string;
  fragments?: Fragment[];
}

/** Fetches the configuration that is in force. The role `read` is enough for this request. */
export async function fetchInForce(signal?: AbortSignal): Promise<ConfigInForce> {
  const response = await request('./alertmanager/api/v2/status', { signal });
  return ((await response.json()) as { config: ConfigInForce }).config;
}

const bodyOf = ({ text, templates }: ConfigDraft) => ({
  alertmanager_config: withOwnerLine(text),
  template_files: templates,
});

export const saveConfig = (tenant: string, draft: ConfigDraft) =>
  changeAt(draft.base, URL, { method: 'POST', tenant, body: bodyOf(draft) });

/**
 * Checks a draft on the node. The line numbers of the findings refer to the draft's text, without the owner
 * line.
 */
export async function checkConfig(draft: ConfigDraft, signal?: AbortSignal): Promise<Checked> {
  const found = await get<Checked>('notification_check', {}, { method: 'POST', body: bodyOf(draft), signal });
  const shifted = (one: Diagnostic) => ({ ...one, line: Math.max(1, one.line - 1) });
  return { ...found, errors: found.errors.map(shifted), warnings: found.warnings.map(shifted) };
}

export async function sendTest(receiver: string): Promise<TestedIntegration[]> {
  const response = await request(`./api/v1/alert_receivers/${encodeURIComponent(receiver)}/test`, {
    method: 'POST',
  });
  return ((await response.json()) as ApiResponse<TestedIntegration[]>).data;
}
