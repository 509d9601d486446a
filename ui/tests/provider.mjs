// A real OpenID provider on loopback. Tests can rotate its key, take it down, and make it misbehave.

import { generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';
import { serve } from './cluster.mjs';

export const CLIENT = { client_id: 'quorate', client_secret: 'a secret of this test' };

/** The test has its own login page, because the provider's pages load a font from the internet. */
const LOGIN_PAGE = `<!doctype html><title>Provider</title>
<form method="post"><input name="account" aria-label="Account"><button>Continue</button></form>`;

export const newKey = () => generateKeyPairSync('rsa', { modulusLength: 2_048 }).privateKey;

export class TestProvider {
  isDown = false;
  /** `redirect` changes the parameters of the callback, and `tokens` returns another response of the token endpoint. */
  faults = {};

  /** `accounts` has the claims of each subject. */
  static async start(redirectUri, accounts) {
    const provider = Object.assign(new TestProvider(), { redirectUri, accounts });
    provider.issuer = `http://127.0.0.1:${await serve((...both) => provider.#respond(...both))}`;
    provider.rotateKey();
    return provider;
  }

  /** The earlier key is no longer published. */
  rotateKey() {
    this.key = newKey();
    this.oidc = new Provider(this.issuer, {
      clients: [{ ...CLIENT, redirect_uris: [this.redirectUri] }],
      jwks: { keys: [{ ...this.key.export({ format: 'jwk' }), kid: randomUUID() }] },
      cookies: { keys: ['a key of this test'] },
      pkce: { required: () => true },
      // These claims are then in the userinfo, and not in the ID token.
      claims: { profile: ['name', 'preferred_username', 'groups'], email: ['email'] },
      features: { devInteractions: { enabled: false } },
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      renderError: (context, error) => Object.assign(context, { body: error }),
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...this.accounts[sub] }) }),
    });
    this.oidc.use(async (context, next) => {
      await next();
      this.#misbehave(context);
    });
    this.handler = this.oidc.callback();
  }

  /** Returns the response with an ID token that has other claims, and a signature by `key`. */
  resigned(tokens, changes, key = this.key) {
    const [header, payload] = tokens.id_token.split('.');
    const claims = { ...JSON.parse(Buffer.from(payload, 'base64url')), ...changes };
    const signed = `${header}.${Buffer.from(JSON.stringify(claims)).toString('base64url')}`;
    return {
      ...tokens,
      id_token: `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`,
    };
  }

  #misbehave(context) {
    const { redirect, tokens } = this.faults;
    if (tokens && context.path === '/token')
      Object.assign(context, { body: tokens(context.body), status: 200 });
    const location = context.response.get('location');
    if (!redirect || !location?.startsWith(this.redirectUri)) return;
    const callback = new URL(location);
    redirect(callback.searchParams);
    context.set('location', callback.href);
  }

  async #respond(request, response) {
    if (this.isDown) return request.socket.destroy();
    if (!request.url.startsWith('/interaction/')) return this.handler(request, response);
    if (request.method === 'GET')
      return response.writeHead(200, { 'content-type': 'text/html' }).end(LOGIN_PAGE);
    const accountId = new URLSearchParams(await text(request)).get('account');
    const grant = new this.oidc.Grant({ accountId, clientId: CLIENT.client_id });
    grant.addOIDCScope('openid profile email');
    const result = { login: { accountId }, consent: { grantId: await grant.save() } };
    await this.oidc.interactionFinished(request, response, result);
  }
}
