// Loads what the views Targets, Rules and Admin show.

import { type ApiResponse, type Params, request, withParams } from '../api';
import { useRequest } from '../query';
import { useStore } from '../store';
import { now, useUrlState } from '../url_state';

interface Dated<T> extends ApiResponse<T> {
  /** The node's time. Ages are measured against it, because the browser's clock may be wrong. */
  nowMs: number;
}

/** Reads a route of the Prometheus API, and again at each refresh. */
export function useApi<T>(path: string, params: Params = {}) {
  const url = withParams(path, params);
  const tenant = useUrlState().params.get('tenant');
  const { data, ...state } = useRequest(JSON.stringify([url, tenant, useStore(now)]), async (signal) => {
    const response = await request(url, { signal });
    const nowMs = Date.parse(response.headers.get('Date') ?? '') || Date.now();
    const dated: Dated<T> = { ...((await response.json()) as ApiResponse<T>), nowMs };
    return { dated, tenant };
  });
  // The last result stays while the next one loads, unless it belongs to another tenant.
  return { ...state, data: data?.tenant === tenant ? data?.dated : undefined };
}
