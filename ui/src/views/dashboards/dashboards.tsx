// The chunk with everything that shows and edits dashboards.

import styles from '../../styles/dashboards.css?inline';
import { useUrlState } from '../../url_state';
import { Dashboard } from './dashboard';
import { draftKeyOf } from './drafts';
import { DashboardList } from './list';

export { SaveChartDialog } from './save_chart_dialog';

// The content security policy forbids a <style> element.
const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);
document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];

export function Dashboards() {
  const uid = useUrlState().params.get('uid') ?? '';
  return uid ? <Dashboard key={draftKeyOf(uid)} uid={uid} /> : <DashboardList key={draftKeyOf('')} />;
}
