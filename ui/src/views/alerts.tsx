// The Alerts view: current alerts, silences and the history.

import { useContext } from 'preact/hooks';
import { AlertCounts, type Counts, firingState, firingText } from '../alert_counts';
import { StatusIcon } from '../components';
import { IfMayChange } from '../roles';
import { count, plural } from '../units';
import { setParams, urlOf, useUrlState } from '../url_state';
import { Notice } from './alerts/actions';
import { History } from './alerts/history';
import { AlertList } from './alerts/list';
import { SilenceEditor } from './alerts/silence_editor';
import { Silences } from './alerts/silences';
import { OnCallNow } from './on-call/now';
import { FailingReceivers } from './overview/problems';

const TABS = [
  [undefined, 'Current'],
  ['silences', 'Silences'],
  ['history', 'History'],
] as const;

function Headline({ counts }: { counts: Counts }) {
  const { firing, unhandled, acknowledged, suppressed, failingRules, lateRules } = counts;
  const parts = Object.entries({ unhandled, acknowledged, muted: suppressed }).filter(([, some]) => some > 0);
  // Warn if rules fail or are overdue even though no alert fires, because one of those rules might otherwise
  // be firing.
  const state = firing === 0 && (failingRules > 0 || lateRules > 0) ? 'warn' : firingState(counts);
  return (
    <div class="alerts-headline" role="status">
      <h1>
        <StatusIcon state={state} /> {firingText(counts)}
      </h1>
      {parts.length > 1 && (
        <p class="faint">{parts.map(([name, some]) => `${count(some)} ${name}`).join(', ')}</p>
      )}
      {failingRules > 0 && (
        <a href={urlOf('rules')}>{plural(failingRules, 'rule is', 'rules are')} failing</a>
      )}
      {lateRules > 0 && <a href={urlOf('rules')}>{plural(lateRules, 'rule is', 'rules are')} overdue</a>}
    </div>
  );
}

export default function Alerts() {
  const { params } = useUrlState();
  const { data, error } = useContext(AlertCounts);
  const counts = error ? undefined : data;
  const [tab] = TABS.find(([name]) => name === params.get('tab')) ?? TABS[0];
  return (
    <>
      {counts ? <Headline counts={counts} /> : <h1 class={error ? '' : 'loading'}>Alerts</h1>}
      <OnCallNow />
      <div class="alert-tabs">
        <nav aria-label="Alerts, silences and history">
          {TABS.map(([name, title]) => (
            <a
              key={title}
              href={urlOf('alerts', { tab: name })}
              aria-current={name === tab ? 'page' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
        <IfMayChange>
          <button type="button" onClick={() => setParams({ silence: params.get('filter') ?? '' })}>
            New silence
          </button>
        </IfMayChange>
      </div>
      {!tab && counts && counts.failingReceivers.length > 0 && (
        <ul class="problems" aria-label="Failing receivers">
          <FailingReceivers counts={counts} />
        </ul>
      )}
      {!tab && <AlertList hasRules={counts?.rules !== 0} />}
      {tab === 'silences' && <Silences />}
      {tab === 'history' && <History />}
      <SilenceEditor />
      <Notice />
    </>
  );
}
