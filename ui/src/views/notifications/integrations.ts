// The integrations that have a form, and their most common keys. The others are edited as YAML.

import type { Json } from '../../dashboard/frame';
import { text } from '../../dashboard/read';
import type { Setting } from '../dashboards/form';
import { isOn } from '../editors/yaml';

const resolved = (usual: boolean): Setting => ({
  label: 'Also notify when resolved',
  path: 'send_resolved',
  kind: 'switch',
  usual,
});

const wide = (label: string, path: string, placeholder = ''): Setting => ({
  label,
  path,
  placeholder,
  isWide: true,
});

// The form of each integration. No field is required, because its value may come from `global` or from a key
// that ends in `_file`. The node reports what is missing.
export const INTEGRATIONS = new Map<string, { title: string; settings: Setting[] }>(
  Object.entries({
    webhook: {
      title: 'Webhook',
      settings: [wide('URL', 'url', 'https://example.org/alerts'), resolved(true)],
    },
    email: {
      title: 'Email',
      settings: [
        wide('To', 'to', 'ops@example.org, ann@example.org'),
        wide('From', 'from', 'alerts@example.org'),
        wide('SMTP server', 'smarthost', 'smtp.example.org:587'),
        wide('SMTP user', 'auth_username'),
        wide('SMTP password', 'auth_password'),
        { label: 'Require TLS', path: 'require_tls', kind: 'switch', usual: true },
        resolved(false),
      ],
    },
    slack: {
      title: 'Slack',
      settings: [
        wide('Webhook URL', 'api_url', 'https://hooks.slack.com/services/…'),
        { label: 'Channel', path: 'channel', placeholder: '#alerts' },
        resolved(false),
      ],
    },
    pagerduty: {
      title: 'PagerDuty',
      settings: [
        wide('Integration key (Events API v2)', 'routing_key'),
        { label: 'Severity', path: 'severity', placeholder: 'error' },
        resolved(true),
      ],
    },
    telegram: {
      title: 'Telegram',
      settings: [
        wide('Bot token', 'bot_token'),
        { label: 'Chat ID', path: 'chat_id', placeholder: '-1001234567890' },
        resolved(true),
      ],
    },
    msteamsv2: { title: 'Microsoft Teams', settings: [wide('Workflow URL', 'webhook_url'), resolved(true)] },
  } satisfies Record<string, { title: string; settings: Setting[] }>),
);

/**
 * Returns the form's fields for an integration. A field that the integration doesn't set shows the value that
 * it inherits from `global`.
 */
export function settingsOf(kind: string, json: Json, global: Json): Setting[] | undefined {
  return INTEGRATIONS.get(kind)?.settings.map((setting) => {
    // If `service_key` is set, `routing_key` is not used, so the form edits `service_key` instead.
    if (setting.path === 'routing_key' && ('service_key' in json || 'service_key_file' in json))
      return { ...wide('Integration key (Events API v1)', 'service_key'), usual: '' };
    const inherited = global[`${kind === 'email' ? 'smtp' : kind}_${setting.path}`];
    if (inherited === undefined) return setting;
    return setting.kind === 'switch'
      ? { ...setting, usual: isOn(inherited) }
      : { ...setting, placeholder: `from global: ${text(inherited)}` };
  });
}

export const titleOf = (kind: string) => INTEGRATIONS.get(kind)?.title ?? kind;
