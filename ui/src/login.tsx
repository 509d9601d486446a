// The login dialog: a sign-in at the identity provider, a token, or a user with a password.

import { useState } from 'preact/hooks';
import { get, isLoggedIn, isLoginRefused, logIn, loginPrompt, logOut, repeatRequests } from './api';
import { caller } from './caller';
import { ButtonGroup, Notes, useModal } from './components';
import { expectReturn, isAllWorkKept } from './drafts';
import type { SignInStatus } from './openapi';
import { type Loaded, useRequest } from './query';
import { pathOf } from './routes';
import { useStore } from './store';
import { useUrlState } from './url_state';

/**
 * Closes the dialog and repeats the requests after a sign-in in another tab. If the user didn't sign in, the
 * next request opens the dialog again.
 */
function resume() {
  loginPrompt.set(undefined);
  repeatRequests();
}

function SignInLink({ url }: { url: string }) {
  // The return path is built from the URL state, because the node expects it without a proxy's prefix. The
  // state also includes the parameters that a link had after its `#`.
  const { view, params } = useUrlState();
  const back = `/${pathOf(view)}?${params}`.replace(/\?$/, '');
  const href = `${url}?return=${encodeURIComponent(back)}`;
  const needsThisTab = !isAllWorkKept();
  const leave = (event: MouseEvent) => {
    // Remove any stored token, which would take precedence over the new session.
    logOut();
    if (needsThisTab || event.ctrlKey || event.metaKey || event.shiftKey)
      addEventListener('focus', resume, { once: true });
    // The sign-in returns to the cluster's external address. The drafts survive only if that address has the
    // same origin, because each origin has its own storage.
    else if (new URL(url, location.href).origin === location.origin) expectReturn();
  };
  const link = { onClick: leave, ...(needsThisTab && { target: '_blank' }) };
  return (
    <>
      <a class="button sign-in" href={href} {...link}>
        Sign in with your company account
      </a>
      {needsThisTab && (
        <p>This opens another tab. Then come back to this one, which has your unsaved changes.</p>
      )}
      <a href={`${href}&another_account=true`} {...link}>
        Use another account
      </a>
    </>
  );
}

function CredentialFields() {
  const [byToken, setByToken] = useState(true);
  return (
    <>
      <ButtonGroup
        options={['Token', 'User and password']}
        chosen={byToken ? 'Token' : 'User and password'}
        onChoice={(way) => setByToken(way === 'Token')}
      />
      {byToken ? (
        <label>
          Token
          <input name="token" type="password" autocomplete="off" required autofocus />
        </label>
      ) : (
        <>
          <label>
            User
            <input name="user" autocomplete="username" required />
          </label>
          <label>
            Password
            <input name="password" type="password" autocomplete="current-password" required />
          </label>
        </>
      )}
      <p class="faint">
        An administrator can create a token with <code>quorate access token create NAME --role 'read@*'</code>
        . Acknowledging, silencing and editing also require the <code>rules</code> role. The login lasts until
        this tab is closed.
      </p>
    </>
  );
}

function submit(event: SubmitEvent) {
  event.preventDefault();
  const given = new FormData(event.currentTarget as HTMLFormElement);
  const text = (name: string) => String(given.get(name) ?? '').trim();
  if (given.has('token')) return logIn(`Bearer ${text('token')}`);
  // `btoa` accepts only Latin-1, so encode the password as UTF-8 first.
  const bytes = new TextEncoder().encode(`${text('user')}:${String(given.get('password') ?? '')}`);
  logIn(`Basic ${btoa(String.fromCharCode(...bytes))}`);
}

function LoginForm({ reason, signIn }: { reason: string; signIn: Loaded<SignInStatus> }) {
  const dialog = useModal();
  const url = signIn.data?.url;
  const [wantsFields, setWantsFields] = useState(isLoggedIn());
  const hasFields = wantsFields || !url;
  const [who, isRefused] = [useStore(caller), useStore(isLoginRefused)];
  const hasEnded = who?.hasSession && isRefused && !isLoggedIn();
  return (
    <dialog ref={dialog} aria-labelledby="login-title" onClose={() => loginPrompt.set(undefined)}>
      <form onSubmit={submit}>
        <h2 id="login-title">Log in</h2>
        <p class="faint sentence">{hasEnded ? 'Your session has ended.' : reason}</p>
        {signIn.error && <Notes notes={[`Company accounts can’t be offered: ${signIn.error.message}`]} />}
        {url && <SignInLink url={url} />}
        {url && (
          <button
            type="button"
            class="link"
            aria-expanded={hasFields}
            onClick={() => setWantsFields(!hasFields)}
          >
            Use a token or a password
          </button>
        )}
        {hasFields && <CredentialFields />}
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          {hasFields && (
            <button type="submit" class="main">
              Log in
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

/**
 * The dialog opens only when the available ways to log in are known, so that its buttons don't move while the
 * user is about to tap one.
 */
export function Login() {
  const reason = useStore(loginPrompt);
  const signIn = useRequest(reason === undefined ? undefined : 'sign-in', (signal) =>
    get<SignInStatus>('status/sign_in', {}, { signal, tenant: '' }),
  );
  return reason !== undefined && (signIn.data || signIn.error) ? <LoginForm {...{ reason, signIn }} /> : null;
}
