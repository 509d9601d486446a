// The chunk with everything that the first load doesn't need.

import type { FunctionComponent } from 'preact';
import type { View } from './routes';
import alertStyles from './styles/alerts.css?inline';
import analysisStyles from './styles/analysis.css?inline';
import lineStyles from './styles/lines.css?inline';
import logStyles from './styles/logs.css?inline';
import ruleStyles from './styles/rule-actions.css?inline';
import runbookStyles from './styles/runbooks.css?inline';
import statusStyles from './styles/status.css?inline';
import traceStyles from './styles/traces.css?inline';

export { RelatedLinks } from './related_links';
export { samplingOf } from './sampling';
// The dashboards and the editors of alerts share these modules. Exporting them here keeps them from becoming
// another chunk.
export { default as formStyles } from './styles/dashboards.css?inline';
export { Fields } from './views/dashboards/form';
export { FormDialog } from './views/dashboards/parts';
export { SaveChart } from './views/dashboards/save_chart';
export { AnalysedChart } from './views/explore/analysed_chart';
export { Download } from './views/explore/download';
export { Exemplars } from './views/explore/exemplars';
export { Explain } from './views/explore/explain';
export { merged } from './views/explore/merged';
export { RawSamples } from './views/explore/raw_samples';
export { StyledChart } from './views/explore/styled_chart';
export { Archive } from './views/overview/archive';
export { Membership } from './views/overview/membership';
export { Problems } from './views/overview/problems';

// These styles would otherwise be part of the first load. The content security policy forbids a <style> element.
const sheet = new CSSStyleSheet();
sheet.replaceSync(
  traceStyles +
    analysisStyles +
    statusStyles +
    ruleStyles +
    alertStyles +
    lineStyles +
    logStyles +
    runbookStyles,
);
document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];

const files = import.meta.glob<FunctionComponent>(
  ['./views/*.tsx', '!./views/overview.tsx', '!./views/explore.tsx'],
  { eager: true, import: 'default' },
);

/** The component of a view. The build checks that every view has its file. */
export const componentOf = (view: View) => files[`./views/${view}.tsx`];
