// Loads the dialog that saves a chart of Explore to a dashboard.

import type { ExploredChart } from '../../dashboard/explored';
import { LazyDashboards } from './lazy';

export type { ExploredChart };

export function SaveChart(props: { chart: ExploredChart; onClose: () => void }) {
  return <LazyDashboards render={({ SaveChartDialog }) => <SaveChartDialog {...props} />} />;
}
