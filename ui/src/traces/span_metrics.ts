// Queries of the metrics that the cluster derives from spans, and the service graph that their results describe.

import type { Point } from '../query';
import type { Edge } from './graph_layout';

/** A map with more can't be read. The busiest are kept. */
export const MAX_SERVICES = 60;
export const MAX_CALLS = 200;

const CALLS = 'traces_spanmetrics_calls_total';
const LATENCY = 'traces_spanmetrics_latency_bucket';
const REQUEST = 'traces_service_graph_request';
const FAILED = 'status_code="STATUS_CODE_ERROR"';
const HANDLED = 'span_kind=~"SPAN_KIND_SERVER|SPAN_KIND_CONSUMER"';

const rate = (by: string, series: string, range: string) => `sum by (${by}) (rate(${series}[${range}]))`;
const p95 = (by: string, series: string, range: string) =>
  `histogram_quantile(0.95, ${rate(`${by}, le`, series, range)})`;

/** The latency, the rate and the errors of a service's operations, for Explore. */
export function serviceQueries(service: string): string[] {
  const own = `service=${JSON.stringify(service)}`;
  return [
    p95('span_name', `${LATENCY}{${own}}`, '5m'),
    rate('span_name', `${CALLS}{${own}}`, '5m'),
    rate('span_name', `${CALLS}{${own}, ${FAILED}}`, '5m'),
  ];
}

export function graphQueries(rangeS: number) {
  const [range, ends] = [`${rangeS}s`, 'client, server'];
  const [server, client] = ['server', 'client'].map((side) => `${REQUEST}_${side}_seconds_bucket`) as [
    string,
    string,
  ];
  // A database has no spans, so only its clients know its latency. The comparison drops NaN.
  const latency = (by: string) => `${p95(by, server, range)} >= 0 or ${p95(by, client, range)}`;
  return {
    calls: rate(ends, `${REQUEST}_total`, range),
    failedCalls: rate(ends, `${REQUEST}_failed_total`, range),
    callLatency: latency(ends),
    peerLatency: latency('server'),
    spans: rate('service', CALLS, range),
    requests: rate('service', `${CALLS}{${HANDLED}}`, range),
    failedRequests: rate('service', `${CALLS}{${HANDLED}, ${FAILED}}`, range),
    requestLatency: p95('service', `${LATENCY}{${HANDLED}}`, range),
  };
}

export type GraphResults = Record<keyof ReturnType<typeof graphQueries>, Point[]>;

export interface Traffic {
  perSecond: number;
  /** NaN without requests, as is the latency. */
  errorRatio: number;
  p95Seconds: number;
}

export interface Service {
  name: string;
  /** False for a peer that is known only from the spans of others. */
  hasSpans: boolean;
  /** The requests that it handles. Undefined if it receives none. */
  traffic: Traffic | undefined;
}

export type Call = Edge & Traffic;

export interface ServiceGraph {
  services: Service[];
  calls: Call[];
  omitted: { services: number; calls: number };
}

function sums(points: Point[], ...labels: string[]): (...values: string[]) => number | undefined {
  const found = new Map<string, number>();
  for (const point of points) {
    const key = JSON.stringify(labels.map((label) => point.labels[label] ?? ''));
    found.set(key, (found.get(key) ?? 0) + point.value);
  }
  return (...values) => found.get(JSON.stringify(values));
}

/** Looks up the traffic by the values of `labels`. */
function trafficBy(labels: string[], all: Point[], failed: Point[], latency: Point[]) {
  const [allOf, failedOf, latencyOf] = [
    sums(all, ...labels),
    sums(failed, ...labels),
    sums(latency, ...labels),
  ];
  return (...values: string[]): Traffic | undefined => {
    const perSecond = allOf(...values);
    if (perSecond === undefined) return undefined;
    // The two rates are extrapolated separately.
    const errorRatio = Math.min(1, (failedOf(...values) ?? 0) / perSecond);
    return { perSecond, errorRatio, p95Seconds: latencyOf(...values) ?? Number.NaN };
  };
}

export function serviceGraphOf(results: GraphResults): ServiceGraph {
  const ofCall = trafficBy(['client', 'server'], results.calls, results.failedCalls, results.callLatency);
  const ofPeer = trafficBy(['server'], results.calls, results.failedCalls, results.peerLatency);
  const ofService = trafficBy(['service'], results.requests, results.failedRequests, results.requestLatency);
  const allCalls = results.calls.flatMap(({ labels: { client = '', server = '' } }) => {
    const traffic = ofCall(client, server);
    return traffic ? [{ client, server, ...traffic }] : [];
  });
  const senders = new Set(results.spans.map(({ labels }) => labels['service'] ?? ''));
  const busiest = [...allCalls].sort((a, b) => b.perSecond - a.perSecond);
  const names = new Set([...busiest.flatMap(({ client, server }) => [client, server]), ...senders]);
  const kept = new Set([...names].slice(0, MAX_SERVICES));
  const drawn = new Set(
    busiest.filter(({ client, server }) => kept.has(client) && kept.has(server)).slice(0, MAX_CALLS),
  );
  // The order doesn't depend on the rates, so that a refresh doesn't rearrange the map.
  const calls = [...drawn].sort(
    (a, b) => a.client.localeCompare(b.client) || a.server.localeCompare(b.server),
  );
  return {
    services: [...kept]
      .sort()
      .map((name) => ({ name, hasSpans: senders.has(name), traffic: ofService(name) ?? ofPeer(name) })),
    calls,
    omitted: { services: names.size - kept.size, calls: allCalls.length - calls.length },
  };
}
