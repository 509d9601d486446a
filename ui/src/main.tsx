import { render } from 'preact';
import { useEffect } from 'preact/hooks';
import './styles/all.css';
import { Footer, Header, Login } from './layout';
import { Lazy } from './lazy';
import { ROUTES, type View } from './routes';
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

function App() {
  const { view } = useUrlState();
  useEffect(() => {
    document.title = view === 'overview' ? 'Quorate' : `${ROUTES[view].title} – Quorate`;
  }, [view]);
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: handles clicks on links, which the keyboard triggers too
    // biome-ignore lint/a11y/useKeyWithClickEvents: see above
    <div class="page" onClick={followLinks}>
      <Header />
      <main id="content" tabIndex={-1} class={`view-${view}`}>
        <Content view={view} />
      </main>
      <Footer />
      <Login />
    </div>
  );
}

const root = document.getElementById('page');
if (root) render(<App />, root);
