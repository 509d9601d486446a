import { render } from 'preact';
import { useEffect } from 'preact/hooks';
import './styles/all.css';
import { Problem } from './parts';
import { followLinks, usePlace, type View } from './place';
import { useAnswer } from './query';
import { Footer, Header, Login, titleOf } from './shell';
import { Explore } from './views/explore';
import { Overview } from './views/overview';

type More = typeof import('./more');

/** Views of the other chunk. */
const LATER: Partial<Record<View, keyof More>> = {
  hosts: 'Hosts',
  changes: 'Changes',
  'metrics-browser': 'MetricsBrowser',
  cardinality: 'Cardinality',
  map: 'ZoneMap',
  alerts: 'Alerts',
};

function Later({ name }: { name: keyof More }) {
  const { data: more, error } = useAnswer('more', () => import('./more'));
  const Shown = more?.[name];
  if (Shown) return <Shown />;
  return error ? (
    <Problem error={error}>
      <button type="button" onClick={() => location.reload()}>
        Try again
      </button>
    </Problem>
  ) : null;
}

function Content({ view }: { view: View }) {
  const later = LATER[view];
  if (later) return <Later name={later} />;
  return view === 'explore' ? <Explore /> : <Overview ofTenant={<Later name="OfTenant" />} />;
}

function Page() {
  const { view } = usePlace();
  useEffect(() => {
    document.title = view === '' ? 'Quorate' : `${titleOf(view)} – Quorate`;
  }, [view]);
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: catches clicks on links, which keys make as well
    // biome-ignore lint/a11y/useKeyWithClickEvents: see above
    <div class="page" onClick={followLinks}>
      <Header />
      <main id="content" tabIndex={-1} class={`view-${view || 'overview'}`}>
        <Content view={view} />
      </main>
      <Footer />
      <Login />
    </div>
  );
}

const root = document.getElementById('page');
if (root) render(<Page />, root);
