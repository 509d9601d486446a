// The requests of the rule editor.

import { type ApiResponse, get, request, withParams } from '../../api';
import type { Checked, RulePreview } from '../../openapi';
import type { Version } from '../editors/drafts';
import { changeAt, fetchVersion } from '../editors/revisions';

export type Language = 'promql' | 'logql';

export interface GroupId {
  /** The tenant is fixed when an action begins, because the URL may name another one before the action ends. */
  tenant: string;
  language: Language;
  namespace: string;
  name: string;
}

const namespaceUrl = ({ language, namespace }: GroupId) =>
  `./${language === 'logql' ? 'loki/api' : 'config'}/v1/rules/${encodeURIComponent(namespace)}`;

const groupUrl = (id: GroupId) => `${namespaceUrl(id)}/${encodeURIComponent(id.name)}`;

export const fetchGroup = (id: GroupId, signal?: AbortSignal) =>
  fetchVersion(groupUrl(id), { tenant: id.tenant, signal });

export async function fetchExisting(id: GroupId, signal: AbortSignal): Promise<Version> {
  const version = await fetchGroup(id, signal);
  if (!version) throw new Error(`The namespace “${id.namespace}” has no group “${id.name}”.`);
  return version;
}

export const saveGroup = (id: GroupId, text: string, base: Version | undefined) =>
  changeAt(base, namespaceUrl(id), { method: 'POST', tenant: id.tenant, text });

export const deleteGroup = (id: GroupId, base: Version) =>
  changeAt(base, groupUrl(id), { method: 'DELETE', tenant: id.tenant });

export const checkGroup = (language: Language, text: string, signal?: AbortSignal) =>
  get<Checked>('rule_check', { language }, { method: 'POST', text, signal });

export async function previewGroup(language: Language, text: string, signal: AbortSignal) {
  const response = await request(withParams('rule_preview', { language }), { method: 'POST', text, signal });
  return (await response.json()) as ApiResponse<RulePreview>;
}
