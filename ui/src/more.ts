// The views that few open first: a chunk of its own, so that the first look comes sooner.

export { Alerts } from './views/alerts';
export { Cardinality } from './views/cardinality';
export { Changes } from './views/changes';
export { Hosts } from './views/hosts';
export { ZoneMap } from './views/map';
export { MetricsBrowser } from './views/metrics';
export { OfTenant } from './views/tenant';
