// PLACEHOLDER (dash-view): the dialog that saves a chart of Explore as a panel of a new or an existing dashboard.

import type { Unit } from '../../units';

export interface ExploredChart {
  queries: string[];
  shape: 'lines' | 'table' | 'heatmap';
  unit: Unit;
  stacked: boolean;
  logarithmic: boolean;
  /** The step that the user chose, such as `30s`. */
  step?: string | undefined;
}

export function SaveChart({ chart, onClose }: { chart: ExploredChart; onClose: () => void }) {
  return (
    <button type="button" onClick={onClose}>
      {chart.queries.length}
    </button>
  );
}
