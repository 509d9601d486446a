// Queries of the metrics that the cluster derives from spans, and the service graph that their results describe.

import type { Point } from '../query';
import type { Edge } from './graph_layout';

/** A larger map is unreadable, so only the busiest services and calls are kept. */
export const MAX_SERVICES = 60;
export const MAX_CALLS = 200;

const CALLS = 'traces_spanmetrics_calls_total';
const LATENCY = 'traces_spanmetrics_latency_bucket';
const REQUEST = 'traces_service_graph_request';
const ERROR = 'STATUS_CODE_ERROR';
const FAILED = `status_code="${ERROR}"`;
const HANDLING = ['SPAN_KIND_SERVER', 'SPAN_KIND_CONSUMER'];
const CALLING = ['SPAN_KIND_CLIENT', 'SPAN_KIND_PRODUCER'];
const HANDLED = `span_kind=~"${HANDLING.join('|')}"`;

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
  // A database sends no spans, so its latency is taken from its clients. The comparison `>= 0` drops NaN.
  const latency = (by: string) => `${p95(by, server, range)} >= 0 or ${p95(by, client, range)}`;
  return {
    calls: rate(ends, `${REQUEST}_total`, range),
    failedCalls: rate(`${ends}, connection_type`, `${REQUEST}_failed_total`, range),
    callLatency: latency(ends),
    peerLatency: latency('server'),
    spans: rate('service, span_kind, status_code', CALLS, range),
    requestLatency: p95('service', `${LATENCY}{${HANDLED}}`, range),
  };
}

export type GraphResults = Record<keyof ReturnType<typeof graphQueries>, Point[]>;

export interface Traffic {
  perSecond: number;
  /** The error ratio and the latency are NaN if there are no requests. */
  errorRatio: number;
  p95Seconds: number;
}

export interface Service {
  name: string;
  /** Whether the service sends spans. A peer that is known only from the spans of others sends none. */
  hasSpans: boolean;
  /** The requests that the service handles, or undefined if it receives none. */
  traffic: Traffic | undefined;
  /**
   * The service's spans that belong to no request or call, such as those of jobs. If the service receives no
   * requests, this covers all of its spans.
   */
  work: Traffic | undefined;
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
    // The two rates are extrapolated separately, so their ratio can exceed 1.
    const errorRatio = Math.min(1, (failedOf(...values) ?? 0) / perSecond);
    return { perSecond, errorRatio, p95Seconds: latencyOf(...values) ?? Number.NaN };
  };
}

const hasFailed = ({ labels }: Point) => labels['status_code'] === ERROR;
const isOf = (kinds: string[], { labels }: Point) => kinds.includes(labels['span_kind'] ?? '');
const trafficOf = (spans: Point[], latency: Point[] = []) =>
  trafficBy(['service'], spans, spans.filter(hasFailed), latency);

/** Returns a function that looks up a service by name. `senders` are the services that send spans. */
function servicesBy(results: GraphResults, senders: Set<string>): (name: string) => Service {
  const { spans, calls, failedCalls } = results;
  // A service that is down sends no spans, so the requests that it didn't answer are taken from the failed
  // calls of its clients.
  const unanswered = failedCalls
    .filter(
      ({ labels }) => labels['connection_type'] === 'virtual_node' && senders.has(labels['client'] ?? ''),
    )
    .map(({ labels, value }) => ({ labels: { service: labels['server'] ?? '', status_code: ERROR }, value }));
  const handled = spans.filter((point) => isOf(HANDLING, point));
  const [ofHandled, ofRequests] = [
    trafficOf(handled),
    trafficOf([...handled, ...unanswered], results.requestLatency),
  ];
  const ofPeer = trafficBy(['server'], calls, failedCalls, results.peerLatency);
  const ofAll = trafficOf(spans);
  const ofInternal = trafficOf(spans.filter((point) => !isOf(HANDLING, point) && !isOf(CALLING, point)));
  return (name) => {
    const traffic = ofHandled(name) ? ofRequests(name) : ofPeer(name);
    return { name, hasSpans: senders.has(name), traffic, work: traffic ? ofInternal(name) : ofAll(name) };
  };
}

export function serviceGraphOf(results: GraphResults): ServiceGraph {
  const ofCall = trafficBy(['client', 'server'], results.calls, results.failedCalls, results.callLatency);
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
    services: [...kept].sort().map(servicesBy(results, senders)),
    calls,
    omitted: { services: names.size - kept.size, calls: allCalls.length - calls.length },
  };
}
