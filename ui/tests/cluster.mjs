// Real nodes for tests: `quorate dev` in a temporary directory, on free ports.

import { spawn, spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

/** The timeout of every wait, long enough for a busy machine. */
export const TIMEOUT_MS = 120_000;

const target = process.env.CARGO_TARGET_DIR ?? join(homedir(), '.cache/quorate/target');
export const QUORATE = process.env.QUORATE_BIN ?? join(target, 'debug/quorate');

/** Settings for a cluster that writes no series of its own. */
export const QUIET = { QUORATE_OWN_METRICS_INTERVAL: '0', QUORATE_ALERTING_RULE_FILES: '' };

/** Waits until `look` returns a truthy value. */
export async function until(what, look) {
  const deadline = Date.now() + TIMEOUT_MS;
  let last = '';
  while (Date.now() < deadline) {
    try {
      const found = await look();
      if (found) return found;
    } catch (error) {
      last = ` (${error.message})`;
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error(`${what} took more than ${TIMEOUT_MS / 1e3} s${last}`);
}

/** Returns `count` free addresses on `host`. They stay free as long as nothing else listens on that host. */
export async function freeAddresses(host, count) {
  const servers = Array.from({ length: count }, () => createServer());
  for (const server of servers) await new Promise((resolve) => server.listen(0, host, resolve));
  const addresses = servers.map((server) => `${host}:${server.address().port}`);
  for (const server of servers) await new Promise((resolve) => server.close(resolve));
  return addresses;
}

/** Serves HTTP on a free port of loopback, without keeping the tests from ending. Returns the port. */
export async function serve(handler) {
  const server = createServer(handler).on('connection', (socket) => socket.unref());
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve).unref());
  return server.address().port;
}

export class Cluster {
  /**
   * Starts a cluster. `settings` are environment variables. `prepare` is called with the cluster's empty
   * directory before the start.
   */
  static async start(nodes, settings = {}, prepare = () => {}) {
    if (!existsSync(QUORATE)) throw new Error(`${QUORATE} is missing; build it with \`make build\``);
    const dir = await mkdtemp(join(tmpdir(), 'quorate-ui-'));
    prepare(dir);
    const args = ['dev', '--no-collector', '--json', '--nodes', String(nodes), '--dir', dir];
    const env = { ...process.env, QUORATE_DISK_RESERVE_BYTES: '1MiB', ...settings };
    const child = spawn(QUORATE, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
    process.once('exit', () => child.kill('SIGKILL'));
    const lines = createInterface({ input: child.stdout });
    const line = await new Promise((resolve, reject) => {
      lines.once('line', resolve);
      child.once('exit', (code) => reject(new Error(`quorate dev ended with ${code}`)));
    });
    return new Cluster(child, dir, JSON.parse(line).nodes);
  }

  constructor(child, dir, nodes) {
    Object.assign(this, { child, dir, nodes });
  }

  url(node = 0) {
    return `http://${this.nodes[node].http}`;
  }

  /** Runs a command with this cluster as its endpoint. */
  run(args, input = '', settings = {}) {
    const endpoint = this.nodes.map(({ grpc }) => grpc).join(',');
    const env = { ...process.env, QUORATE_ENDPOINT: endpoint, ...settings };
    const done = spawnSync(QUORATE, args, { env, input, encoding: 'utf8', maxBuffer: 64 << 20 });
    if (done.status !== 0) throw new Error(`quorate ${args.join(' ')}: ${done.stderr}`);
    return done.stdout;
  }

  async json(path) {
    return (await fetch(this.url() + path)).json();
  }

  /** Creates a token. The first one turns access control on, and is needed to create more. */
  token(name, roles, admin) {
    const args = ['access', 'token', 'create', name, ...[roles].flat().flatMap((role) => ['--role', role])];
    const output = this.run(args, '', admin ? { QUORATE_TOKEN: admin } : {});
    return output.trim().split(/\s+/).at(-1);
  }

  /** Writes a file, and passes it to the `apply` of a command such as `rules`. */
  apply(command, name, text) {
    writeFileSync(join(this.dir, name), text);
    this.run([...command.split(' '), 'apply', join(this.dir, name)]);
  }

  /** Stores lines of Prometheus's text format. */
  write(text) {
    return this.run(['write'], text);
  }

  kill(node) {
    process.kill(this.nodes[node].pid, 'SIGKILL');
  }

  async stop() {
    const ended = new Promise((resolve) => this.child.once('exit', resolve));
    // Killing `quorate dev` also ends its nodes.
    this.child.kill('SIGKILL');
    await ended;
    await rm(this.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
  }
}
