// The receivers, routes and people of a configuration, with the buttons that change them.

import type { ComponentChild, ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Empty, ErrorMessage, IconButton, StatusIcon } from '../../components';
import type { Json } from '../../dashboard/frame';
import { isObject, list, object, objects, text } from '../../dashboard/read';
import type { TestedIntegration } from '../../openapi';
import { Paged } from '../../status/parts';
import { useAction } from '../dashboards/parts';
import { isOn, readYaml } from '../editors/yaml';
import { type DialogProps, PersonDialog, ReceiverDialog, RouteDialog, ScheduleDialog } from './dialogs';
import { integrationsOf, matchersOf, raised, without, withRoute } from './edit';
import { titleOf } from './integrations';
import { type Fragment, sendTest } from './requests';

const PER_PAGE = 50;

export interface Editing {
  open: (dialog: (props: DialogProps) => ComponentChild) => void;
  /** Makes a configuration the draft. Throws if it has new errors. */
  apply: (config: Json) => Promise<void>;
}

interface ListProps {
  config: Json;
  /** `editing` is undefined if the configuration is read-only. */
  editing: Editing | undefined;
}

interface RowProps extends Pick<ListProps, 'editing'> {
  /** The item's name in the labels of the buttons, such as `the receiver ops`. */
  name: string;
  title: ComponentChildren;
  facts: string[];
  dialog: (props: DialogProps) => ComponentChild;
  /**
   * Each of these functions returns the configuration after its button is pressed. A button without a
   * function is not shown.
   */
  up?: (() => Json) | false;
  down?: (() => Json) | false;
  remove?: (() => Json) | false;
  buttons?: ComponentChildren;
  children?: ComponentChildren;
}

function Row({ editing, name, title, facts, dialog, up, down, remove, buttons, children }: RowProps) {
  const { run, error } = useAction();
  const change = (changed: () => Json) => run(() => editing?.apply(changed()));
  return (
    <li>
      <div class="config-row">
        <div>
          <b>{title}</b> <bdi class="faint">{facts.join(' · ')}</bdi>
        </div>
        <div class="controls">
          {editing && up && <IconButton icon="up" label={`Move ${name} up`} onClick={() => change(up)} />}
          {editing && down && (
            <IconButton icon="down" label={`Move ${name} down`} onClick={() => change(down)} />
          )}
          {buttons}
          {editing && (
            <button type="button" aria-label={`Edit ${name}`} onClick={() => editing.open(dialog)}>
              Edit
            </button>
          )}
          {editing && remove && (
            <button type="button" aria-label={`Delete ${name}`} onClick={() => change(remove)}>
              Delete
            </button>
          )}
        </div>
      </div>
      {error && <ErrorMessage error={error} />}
      {children}
    </li>
  );
}

/**
 * Returns the functions that move or remove an item of the list `key`. `within` applies a change to the
 * list's owner.
 */
function movesOf(key: string, at: number, length: number, within: (change: (owner: Json) => Json) => Json) {
  return {
    up: at > 0 && (() => within((owner) => raised(owner, key, at))),
    down: at < length - 1 && (() => within((owner) => raised(owner, key, at + 1))),
    remove: () => within((owner) => without(owner, key, at)),
  };
}

function Section({
  title,
  buttons,
  children,
}: {
  title: string;
  buttons?: ComponentChildren;
  children: ComponentChildren;
}) {
  return (
    <section class="sheet config-list" aria-label={title}>
      <header class="controls">
        <h2>{title}</h2>
        {buttons}
      </header>
      {children}
    </section>
  );
}

function TestResults({ results }: { results: TestedIntegration[] }) {
  if (results.length === 0) return <p>Nothing was sent, because the receiver has no integration.</p>;
  return results.map(({ integration, delivered, error }, at) => (
    <p key={at}>
      <StatusIcon state={delivered ? 'good' : 'bad'} /> {integration}:{' '}
      <bdi>{delivered ? 'the test was delivered.' : error}</bdi>
    </p>
  ));
}

/** A test goes to the stored receiver, so it would mislead while there are unsaved changes. */
export type Testing = 'allowed' | 'unsaved' | 'forbidden';

function ReceiverRow({ config, editing, at, testing }: ListProps & { at: number; testing: Testing }) {
  const receivers = objects(config['receivers']);
  const receiver = object(receivers[at]);
  const name = text(receiver['name']);
  const { run, error, isBusy } = useAction();
  const [results, setResults] = useState<TestedIntegration[]>();
  const test = async () => {
    setResults(undefined);
    if (testing === 'unsaved') throw new Error('Save first: a test uses the stored configuration.');
    setResults(await sendTest(name));
  };
  const schedule = receiver['on_call'];
  const kinds = integrationsOf(receiver).map(({ kind }) => titleOf(kind));
  const people = objects(object(schedule)['layers']).flatMap((layer) => list(layer['people']));
  const Dialog = schedule ? ScheduleDialog : ReceiverDialog;
  return (
    <Row
      name={`the receiver ${name}`}
      title={<bdi>{name}</bdi>}
      facts={
        schedule
          ? [`on call: ${[...new Set(people)].join(', ')}`]
          : kinds.length > 0
            ? kinds
            : ['notifies nobody']
      }
      dialog={(props) => <Dialog at={at} {...props} />}
      editing={editing}
      {...movesOf('receivers', at, receivers.length, (change) => change(config))}
      buttons={
        testing !== 'forbidden' && (
          <button type="button" aria-label={`Send a test to ${name}`} onClick={() => run(test)}>
            Send a test
          </button>
        )
      }
    >
      <div role="status">{isBusy ? 'Sending…' : results && <TestResults results={results} />}</div>
      {error && <ErrorMessage error={error} />}
    </Row>
  );
}

function AddButton({ editing, dialog, children }: Pick<RowProps, 'editing' | 'dialog' | 'children'>) {
  return (
    editing && (
      <button type="button" onClick={() => editing.open(dialog)}>
        {children}
      </button>
    )
  );
}

interface ReceiversProps extends ListProps {
  testing: Testing;
  hasFragments: boolean;
}

export function Receivers({ config, editing, testing, hasFragments }: ReceiversProps) {
  const receivers = objects(config['receivers']);
  const at = receivers.length;
  const buttons = (
    <>
      <AddButton editing={editing} dialog={(props) => <ReceiverDialog at={at} {...props} />}>
        Add a receiver
      </AddButton>
      {objects(config['people']).length > 0 && (
        <AddButton editing={editing} dialog={(props) => <ScheduleDialog at={at} {...props} />}>
          Add a schedule
        </AddButton>
      )}
    </>
  );
  const row = (receiver: Json, place: number) => (
    <ReceiverRow key={text(receiver['name'])} at={place} {...{ config, editing, testing }} />
  );
  return (
    <Section title="Receivers" buttons={buttons}>
      {at === 0 ? (
        <Empty>
          {hasFragments
            ? 'This tenant has only the receivers from Kubernetes below. Other alerts reach nobody.'
            : 'This tenant has no receivers, so Quorate notifies nobody of its alerts.'}
        </Empty>
      ) : (
        <Paged class="" items={receivers} size={PER_PAGE} what="receivers" render={row} />
      )}
    </Section>
  );
}

const SHOWN_KEYS = [
  'group_by',
  'group_wait',
  'group_interval',
  'repeat_interval',
  'acknowledgement_timeout',
  'mute_time_intervals',
  'active_time_intervals',
];

function factsOf(route: Json): string[] {
  return [
    ...SHOWN_KEYS.filter((key) => route[key]).map((key) => `${key}: ${[route[key]].flat().join(', ')}`),
    ...objects(route['escalations']).map(
      (step) => `after ${text(step['after'])} also ${text(step['receiver'])}`,
    ),
    ...(isOn(route['continue']) ? ['continues'] : []),
  ];
}

interface RouteProps extends ListProps {
  route: Json;
  path: number[];
  siblings: number;
  /** The receiver that the route inherits from its parent. */
  inherited: string;
}

function RouteRow({ config, editing, route, path, siblings, inherited }: RouteProps) {
  const [at, routes] = [path.at(-1), objects(route['routes'])];
  const name = at === undefined ? 'the root route' : `route ${path.map((index) => index + 1).join('.')}`;
  const receiver = text(route['receiver']) || inherited;
  const matchers = matchersOf(route);
  const add = (props: DialogProps) => <RouteDialog path={[...path, routes.length]} {...props} />;
  const child = (one: Json, index: number) => (
    <RouteRow
      key={index}
      route={one}
      path={[...path, index]}
      siblings={routes.length}
      inherited={receiver}
      {...{ config, editing }}
    />
  );
  return (
    <Row
      title={
        <>
          {matchers.length > 0 ? <code>{matchers.join(', ')}</code> : 'All alerts'} → <bdi>{receiver}</bdi>
        </>
      }
      facts={factsOf(route)}
      dialog={(props) => <RouteDialog {...{ path, route, ...props }} />}
      {...{ name, editing }}
      {...(at !== undefined &&
        movesOf('routes', at, siblings, (change) => withRoute(config, path.slice(0, -1), change)))}
      buttons={
        editing && (
          <button type="button" aria-label={`Add a route below ${name}`} onClick={() => editing.open(add)}>
            Add a route
          </button>
        )
      }
    >
      {routes.length > 0 && <Paged class="" items={routes} size={PER_PAGE} what="routes" render={child} />}
    </Row>
  );
}

export function Routes({ config, editing }: ListProps) {
  const route = config['route'];
  if (!isObject(route)) return null;
  return (
    <Section title="Routes">
      <p class="faint">
        An alert takes the first route below that matches it, or else stays with the parent.
      </p>
      <ul>
        <RouteRow path={[]} siblings={1} inherited="" {...{ config, editing, route }} />
      </ul>
    </Section>
  );
}

export function People({ config, editing }: ListProps) {
  const people = objects(config['people']);
  if (people.length === 0 && !(editing && config['receivers'])) return null;
  const row = (person: Json, at: number) => (
    <Row
      key={text(person['name'])}
      name={`the person ${text(person['name'])}`}
      title={<bdi>{text(person['name'])}</bdi>}
      facts={[`is notified by ${text(person['receiver'])}`]}
      dialog={(props) => <PersonDialog at={at} {...props} />}
      remove={() => without(config, 'people', at)}
      editing={editing}
    />
  );
  const button = (
    <AddButton editing={editing} dialog={(props) => <PersonDialog at={people.length} {...props} />}>
      Add a person
    </AddButton>
  );
  return (
    <Section title="People" buttons={button}>
      {people.length === 0 ? (
        <p class="faint">To take turns on call, add each person with their receiver, and then a schedule.</p>
      ) : (
        <Paged class="" items={people} size={PER_PAGE} what="people" render={row} />
      )}
    </Section>
  );
}

function FragmentRow({ fragment }: { fragment: Fragment }) {
  const parts = object(readYaml(fragment.text));
  const matchers = matchersOf(object(parts['route']));
  const receivers = objects(parts['receivers']).map((receiver) => {
    const kinds = integrationsOf(receiver).map(({ kind }) => titleOf(kind));
    const name = text(receiver['name']).replace(`${fragment.name}/`, '');
    return `${name} (${kinds.join(', ') || 'notifies nobody'})`;
  });
  const facts = parts['route'] ? [matchers.join(', ') || 'all alerts', ...receivers] : ['no route'];
  return (
    <li>
      <details>
        <summary>
          <b>{fragment.name}</b> <bdi class="faint">{facts.join(' · ')}</bdi>
        </summary>
        <pre>{fragment.text}</pre>
      </details>
    </li>
  );
}

export function Fragments({ fragments }: { fragments: Fragment[] }) {
  if (fragments.length === 0) return null;
  const row = (fragment: Fragment) => <FragmentRow key={fragment.name} fragment={fragment} />;
  return (
    <Section title="From Kubernetes">
      <p class="help faint">
        The routes of these AlertmanagerConfigs are tried first. Change them in Kubernetes.
      </p>
      <Paged class="" items={fragments} size={PER_PAGE} what="AlertmanagerConfigs" render={row} />
    </Section>
  );
}
