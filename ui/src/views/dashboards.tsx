import { LazyDashboards } from './dashboards/lazy';

export default function Dashboards() {
  return <LazyDashboards render={({ Dashboards }) => <Dashboards />} />;
}
