// The bar's links to the views, and its menu with the login, the tenants and the user's preferences.

import type { ComponentChildren } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import { AlertCounts, badgeText, firingState, firingText } from './alert_counts';
import {
  type ApiError,
  type ApiResponse,
  isLoggedIn,
  isLoginRefused,
  loginPrompt,
  logOut,
  request,
} from './api';
import { caller, OWN_NAME, withoutKind } from './caller';
import { chooseTheme, THEMES, theme } from './colours';
import { ButtonGroup, type ButtonGroupProps, ErrorMessage, Icon } from './components';
import { discardAllDrafts, hasUnsavedWork } from './drafts';
import type { Caller } from './openapi';
import { ROUTES, VIEWS, type View, WIDTHS, type Width } from './routes';
import { Store, useStore } from './store';
import { useTimeRange, viewDefaults } from './time';
import { setParams, urlOf, useUrlState } from './url_state';

/** The styles change the menu at the same width. */
const narrow = matchMedia('(max-width: 900px)');
const wide = matchMedia('(min-width: 1200px)');

function currentWidth(): Width {
  if (narrow.matches) return 'narrow';
  return wide.matches ? 'wide' : 'medium';
}

const windowWidth = new Store(currentWidth());
for (const media of [narrow, wide]) media.addEventListener('change', () => windowWidth.set(currentWidth()));

function isInBar(view: View, width: Width): boolean {
  const { bar } = ROUTES[view];
  return bar !== undefined && WIDTHS.indexOf(bar) <= WIDTHS.indexOf(width);
}

interface MenuProps {
  label: ComponentChildren;
  children: ComponentChildren;
  name?: string;
  isCurrent?: boolean;
}

/** A menu that closes on Escape, when one of its links is followed, and when a click or the focus goes elsewhere. */
function Menu({ label, children, name = '', isCurrent }: MenuProps) {
  const menu = useRef<HTMLDetailsElement>(null);
  const [isOpen, setOpen] = useState(false);
  useEffect(() => {
    const close = (event: Event) => {
      const [details, target] = [menu.current, event.target as Element];
      const isEscape = (event as KeyboardEvent).key === 'Escape';
      if (!details?.open) return;
      if (isEscape || (event.type === 'click' && details.contains(target) && target.closest('a')))
        details.querySelector('summary')?.focus();
      else if (details.contains(target)) return;
      details.open = false;
    };
    const stop = new AbortController();
    // Listen in the capture phase, because another handler of the click may replace the click's target.
    for (const type of ['click', 'focusin', 'keydown'])
      document.addEventListener(type, close, { signal: stop.signal, capture: true });
    return () => stop.abort();
  }, []);
  return (
    <details ref={menu} class={`menu ${name}`} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary class={isCurrent ? 'current' : ''}>{label}</summary>
      <div>{isOpen && children}</div>
    </details>
  );
}

function AlertBadge() {
  const counts = useContext(AlertCounts);
  const { data, error } = counts;
  const text = badgeText(counts);
  if (error)
    return (
      <span class="badge" title={`Alerts could not be checked: ${error.message}`}>
        {text}
      </span>
    );
  if (!data || !text) return null;
  return (
    <span class={`badge ${firingState(data)}`} title={data.stoppage ?? firingText(data)}>
      {text}
    </span>
  );
}

export function Navigation() {
  const { view } = useUrlState();
  const width = useStore(windowWidth);
  const menuOf = (name: View) => (isInBar(name, width) ? undefined : ROUTES[name].menu);
  const links = (isListed: (name: View) => boolean) =>
    VIEWS.filter(isListed).map((name) => (
      <a key={name} href={urlOf(name)} aria-current={name === view ? 'page' : undefined}>
        {ROUTES[name].title} {name === 'alerts' && <AlertBadge />}
      </a>
    ));
  const isInMenu = menuOf(view) !== undefined;
  const label = (
    <>
      {isInMenu && <span class="unseen">More views. Current: </span>}
      {isInMenu ? ROUTES[view].title : 'More'}
      <Icon name="down" />
    </>
  );
  return (
    <nav aria-label="Views">
      {links((name) => isInBar(name, width))}
      <Menu label={label} isCurrent={isInMenu}>
        {[...new Set(VIEWS.map(menuOf))].map(
          (menu) =>
            menu && (
              <div key={menu}>
                <h2>{menu}</h2>
                {links((name) => menuOf(name) === menu)}
              </div>
            ),
        )}
      </Menu>
    </nav>
  );
}

function Choice<T extends string>({ title, ...group }: ButtonGroupProps<T> & { title: string }) {
  return (
    <div role="group" aria-label={title}>
      <h2>{title}</h2>
      <ButtonGroup {...group} />
    </div>
  );
}

const shownName = ({ name, hasSession }: Caller) => (name && hasSession ? withoutKind(name) : name);

/** Only the node can end a session, and scripts can't remove its cookie. */
async function leave({ hasSession }: Partial<Caller> = {}) {
  if (hasUnsavedWork() && !confirm('You have unsaved changes. Discard them?')) return;
  if (hasSession) {
    const response = await request('./api/v1/access/sign_out', { method: 'POST' });
    const { warnings }: ApiResponse<null> = await response.json();
    // Warnings are shown in an alert, because the reload would remove a note before it is read.
    if (warnings?.length) alert(`Warning: ${warnings.join('; ')}`);
  }
  discardAllDrafts();
  logOut();
  location.reload();
}

function Identity({ who }: { who: Caller | undefined }) {
  const [error, setError] = useState<ApiError>();
  if (who?.name === null)
    return (
      <label>
        <h2>Your name on silences and acknowledgements</h2>
        <input
          defaultValue={localStorage.getItem(OWN_NAME) ?? ''}
          maxLength={50}
          onInput={(event) => localStorage.setItem(OWN_NAME, event.currentTarget.value.trim())}
        />
      </label>
    );
  return (
    <>
      {who && (
        <p>
          {who.hasSession ? 'Signed' : 'Logged'} in as <b>{shownName(who)}</b>
          <br />
          <span class="faint">{who.scopes.join(', ')}</span>
        </p>
      )}
      <div class="controls">
        <button type="button" onClick={() => loginPrompt.set('')}>
          {who ? 'Switch login' : 'Log in'}
        </button>
        {(isLoggedIn() || who?.hasSession) && (
          <button type="button" onClick={() => leave(who).catch(setError)}>
            {who?.hasSession ? 'Sign out' : 'Log out'}
          </button>
        )}
      </div>
      {who && error && <ErrorMessage error={error} />}
    </>
  );
}

export function Account() {
  const { view, params } = useUrlState();
  const { zone } = useTimeRange();
  const [known, isRefused] = [useStore(caller), useStore(isLoginRefused)];
  const who = isRefused ? undefined : known;
  const tenant = params.get('tenant') || who?.tenant;
  const tenants = [...new Set([...(who?.tenants ?? []), ...(tenant ? [tenant] : [])])];
  const hasTenants = tenants.some((name) => name !== 'default');
  const label = (
    <>
      {hasTenants && (
        <span>
          <span class="wide">tenant </span>
          <b>{tenant}</b>
        </span>
      )}
      <Icon name="user" />
      {who?.name && <span class="login">{shownName(who)}</span>}
      <span class="unseen">Account and preferences</span>
    </>
  );
  return (
    <Menu name="account" label={label}>
      <Identity who={who} />
      {tenants.length > 1 && (
        <div>
          <h2>Tenant</h2>
          <ul aria-label="Tenants">
            {tenants.map((name) => (
              <li key={name}>
                <a href={urlOf(view, { tenant: name })} aria-current={name === tenant || undefined}>
                  {name}
                </a>
              </li>
            ))}
          </ul>
        </div>
      )}
      <Choice title="Theme" options={THEMES} chosen={useStore(theme)} onChoice={chooseTheme} />
      <Choice
        title="Time zone"
        options={[...new Set(['local', 'UTC', viewDefaults.get()?.zone ?? zone, zone])]}
        chosen={zone}
        onChoice={(chosen) => setParams({ tz: chosen === 'UTC' ? 'utc' : chosen }, { replace: true })}
      />
    </Menu>
  );
}
