import { render } from 'preact';
import './styles/all.css';
import { AlertCounts, useCountsPolling } from './alert_counts';
import { useCallerPolling } from './caller';
import { guardClicks } from './clicks';
import { useKiosk } from './kiosk';
import { ClockWarning, Footer, Header, LivenessWarning, OpenWarning, StoppageWarning } from './layout';
import { Lazy } from './lazy';
import { Login } from './login';
import { useShownTenant } from './roles';
import type { View } from './routes';
import { followLinks, useUrlState } from './url_state';
import Explore from './views/explore';
import Overview from './views/overview';

function Content({ view }: { view: View }) {
  if (view === 'overview') return <Overview />;
  if (view === 'explore') return <Explore />;
  return (
    <Lazy
      render={({ componentOf }) => {
        const Component = componentOf(view);
        return Component && <Component />;
      }}
    />
  );
}

function Page({ view, isReady }: { view: View; isReady: boolean }) {
  return (
    <AlertCounts.Provider value={useCountsPolling(isReady)}>
      <Header />
      <main id="content" tabIndex={-1} class={`view-${view}`}>
        <LivenessWarning />
        <StoppageWarning />
        <ClockWarning />
        {view === 'overview' && <OpenWarning />}
        {isReady && <Content view={view} />}
      </main>
    </AlertCounts.Provider>
  );
}

function App() {
  const { view, params } = useUrlState();
  const isReady = useCallerPolling();
  const isKiosk = useKiosk();
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: handles clicks on links, which the keyboard triggers too
    // biome-ignore lint/a11y/useKeyWithClickEvents: see above
    <div
      class={`page ${isKiosk ? 'kiosk' : ''} ${view === 'dashboards' && (params.has('uid') || params.has('play')) ? 'is-wide' : ''}`}
      onClick={followLinks}
    >
      {/* The key discards everything that was loaded for another tenant. */}
      <Page key={useShownTenant()} view={view} isReady={isReady} />
      <Footer />
      <Login />
    </div>
  );
}

guardClicks();
const root = document.getElementById('page');
if (root) render(<App />, root);
