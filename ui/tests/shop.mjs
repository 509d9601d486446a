// The shop of examples/shop beside a test cluster, with a webhook that collects the notifications of its alerts.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { serve, until } from './cluster.mjs';

const SCRIPT = fileURLToPath(new URL('../../scripts/shop.sh', import.meta.url));

/**
 * @typedef {'payments' | 'catalog' | 'mailer'} FaultName
 *
 * @typedef {object} Fault
 * @property {Record<string, string>} labels All labels of the alert that the fault fires.
 * @property {string} service The service that has the fault.
 * @property {string} instance The instance that has the fault.
 * @property {string} line The text that every causing line contains, and no other line.
 * @property {string} span The name of the span in which the failure begins.
 *
 * @typedef {object} NotifiedAlert
 * @property {Record<string, string>} labels
 * @property {Record<string, string>} annotations
 * @property {string} startsAt
 * @property {string} generatorURL
 *
 * @typedef {object} Notification The body of a request to the webhook.
 * @property {'firing' | 'resolved'} status
 * @property {Record<string, string>} groupLabels
 * @property {string} externalURL
 * @property {NotifiedAlert[]} alerts
 *
 * @typedef {{title: string, title_link: string}} ChatMessage A notification with the default texts for Slack.
 */

/** @type {Record<FaultName, Fault>} */
export const FAULTS = {
  payments: {
    labels: { alertname: 'CheckoutErrors', job: 'shop/storefront', severity: 'critical' },
    service: 'payments',
    instance: 'payments-1',
    line: 'no exchange rate for',
    span: 'convert currency',
  },
  catalog: {
    labels: { alertname: 'SlowProductPages', job: 'shop/storefront', severity: 'warning' },
    service: 'catalog',
    instance: 'catalog-1',
    line: 'table products is locked by the price import',
    span: 'SELECT products',
  },
  mailer: {
    labels: { alertname: 'MailsFailing', job: 'shop/mailer', instance: 'mailer-2', severity: 'warning' },
    service: 'mailer',
    instance: 'mailer-2',
    line: 'no mail server at the configured smtp_port 578',
    span: 'send mail',
  },
};

/** @param {number} port */
const receivers = (port) => `
route: {receiver: on-call, group_by: [alertname], group_wait: 0s, group_interval: 1s}
receivers:
  - name: on-call
    webhook_configs: [{url: "http://127.0.0.1:${port}/"}]
    slack_configs: [{api_url: "http://127.0.0.1:${port}/chat", channel: "#shop"}]
`;

export class Shop {
  /**
   * Starts the shop as `make example` does, on free ports, and replaces the cluster's notification configuration.
   * @param {import('./cluster.mjs').Cluster} cluster
   */
  static async start(cluster) {
    /** @type {Notification[]} */
    const notifications = [];
    /** @type {ChatMessage[]} */
    const messages = [];
    const port = await serve(async (request, response) => {
      const body = await json(request);
      if (request.url === '/chat') messages.push(...body.attachments);
      else notifications.push(body);
      response.end('ok');
    });
    cluster.apply('alerts config', 'shop-receivers.yml', receivers(port));

    const args = ['--quorate', cluster.url(), '--port', '0', '--json'];
    const child = spawn(SCRIPT, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const line = await new Promise((resolve, reject) => {
      createInterface({ input: child.stdout }).once('line', resolve);
      child.once('error', reject);
      child.once('exit', (code) => reject(new Error(`the shop ended with ${code}`)));
    });
    return new Shop(child, JSON.parse(line).faults, notifications, messages);
  }

  /**
   * @param {import('node:child_process').ChildProcess} child
   * @param {string} faultsUrl
   * @param {Notification[]} notifications All that the webhook has received, the oldest first.
   * @param {ChatMessage[]} messages
   */
  constructor(child, faultsUrl, notifications, messages) {
    this.messages = messages;
    this.child = child;
    this.faultsUrl = faultsUrl;
    this.notifications = notifications;
  }

  /** @param {FaultName} fault */
  break(fault) {
    return this.#post(`/break/${fault}`);
  }

  /** @param {FaultName} fault */
  mend(fault) {
    return this.#post(`/mend/${fault}`);
  }

  /**
   * Waits until the latest notification of the fault's alert has this status, and returns it.
   * @param {FaultName} fault
   * @param {Notification['status']} status
   * @returns {Promise<Notification>}
   */
  notification(fault, status = 'firing') {
    const { alertname } = FAULTS[fault].labels;
    return until(`the notification that ${alertname} is ${status}`, () => {
      const latest = this.notifications.findLast(({ groupLabels }) => groupLabels.alertname === alertname);
      return latest?.status === status && latest;
    });
  }

  /**
   * Waits for the chat message about a fault, and returns the address that its title links to.
   * @param {FaultName} fault
   * @returns {Promise<string>}
   */
  link(fault) {
    const { alertname } = FAULTS[fault].labels;
    const isOfFault = ({ title }) => title.includes(alertname);
    return until(`the message about ${alertname}`, () => this.messages.find(isOfFault)?.title_link);
  }

  /** Call this before the cluster stops, or the services print that their exports fail. */
  async stop() {
    assert.equal(this.child.exitCode ?? this.child.signalCode, null, 'the shop has ended by itself');
    const ended = once(this.child, 'exit');
    this.child.kill('SIGTERM');
    await ended;
  }

  /** @param {string} path */
  async #post(path) {
    const response = await fetch(this.faultsUrl + path, { method: 'POST' });
    assert.ok(response.ok, await response.text());
  }
}
