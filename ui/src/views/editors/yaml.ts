// Lets forms edit YAML as plain objects. Whatever a form doesn't change keeps its spelling, its quotes and its comments.
//
// Scalars are read as the texts that were written, because YAML 1.1 and 1.2 disagree about `yes` and `09:00`, and
// JavaScript would round long numbers. A form writes a boolean or a bigint to get a scalar without quotes.

import {
  Document,
  isMap,
  isNode,
  isScalar,
  isSeq,
  type Node,
  Pair,
  parseDocument,
  Scalar,
  visit,
  YAMLMap,
  YAMLSeq,
} from 'yaml';
import type { Json } from '../../dashboard/frame';
import { isObject, list, messageOf, objects } from '../../dashboard/read';

/**
 * The key under which an object keeps the YAML node that it was read from. Spreading copies the key, so a
 * changed or moved object still has its node.
 */
const SOURCE = Symbol('source');

const SCHEMA = { schema: 'failsafe', customTags: ['null' as const] };
const FORMAT = { lineWidth: 0, flowCollectionPadding: false, doubleQuotedMinMultiLineLength: Infinity };

/** Texts that some reader would take for another type. Durations such as `5m` are not among them. */
const AMBIGUOUS = /^(y|n|yes|no|on|off|true|false|null|~|=|<<|)$|^(?!(\d+(ms|[smhdwy]))+$)[-+.\d]/i;

const nameOf = ({ key }: Pair) => String(isScalar(key) ? key.value : key);

function plain(node: unknown): unknown {
  if (isSeq(node)) return node.items.map(plain);
  if (!isMap(node)) return isScalar(node) ? node.value : null;
  return {
    ...Object.fromEntries(node.items.map((pair) => [nameOf(pair), plain(pair.value)])),
    [SOURCE]: node,
  };
}

/** The mapping in a text, or why forms can't edit it. An empty text is an empty mapping. */
export function readYaml(text: string): Json | string {
  try {
    const document = parseDocument(text, SCHEMA);
    if (document.errors.length > 0) return 'The YAML has a syntax error.';
    let hasAlias = false;
    visit(document, {
      Alias() {
        hasAlias = true;
      },
    });
    // Forms can't edit aliases, because changing an anchored value would silently change its other uses.
    if (hasAlias) return 'The YAML has aliases, which forms can’t edit.';
    const { contents, commentBefore, comment } = document;
    if (isMap(contents)) {
      const joined = (...parts: (string | null | undefined)[]) => parts.filter(Boolean).join('\n') || null;
      contents.commentBefore = joined(commentBefore, contents.commentBefore);
      contents.comment = joined(contents.comment, comment);
    }
    const value = plain(contents) ?? {};
    return isObject(value) ? value : 'The YAML is not a mapping.';
  } catch (error) {
    return `The YAML can’t be read: ${messageOf(error)}.`;
  }
}

function scalarOf(value: unknown, old: unknown): Scalar {
  const text = value === null ? null : String(value);
  if (isScalar(old) && old.value === text) return old;
  const scalar = new Scalar(text);
  if (typeof value === 'string' && AMBIGUOUS.test(value)) scalar.type = Scalar.QUOTE_DOUBLE;
  if (text?.includes('\n')) scalar.type = Scalar.BLOCK_LITERAL;
  return withCommentsOf(old, scalar);
}

function withCommentsOf<N extends Node>(old: unknown, node: N): N {
  if (!isNode(old)) return node;
  const { comment, commentBefore, spaceBefore } = old;
  return Object.assign(node, { comment, commentBefore, spaceBefore });
}

function nodeOf(value: unknown, old: unknown): Node {
  if (Array.isArray(value)) {
    const before = isSeq(old) ? old.items : [];
    const scalars = new Map(before.filter(isScalar).map((item) => [item.value, item]));
    const list = withCommentsOf(old, new YAMLSeq());
    list.items = value.map((item) => nodeOf(item, scalars.get(item)));
    list.flow = isSeq(old) && !!old.flow && before.length > 0;
    return list;
  }
  if (!isObject(value)) return scalarOf(value, old);
  const source = (value as { [SOURCE]?: YAMLMap })[SOURCE];
  const pairs = new Map(source?.items.map((pair) => [nameOf(pair), pair]));
  const map = withCommentsOf(source, new YAMLMap());
  map.items = [...new Set([...pairs.keys(), ...Object.keys(value)])]
    .filter((name) => Object.hasOwn(value, name) && value[name] !== undefined)
    .map(
      (name) => new Pair(scalarOf(name, pairs.get(name)?.key), nodeOf(value[name], pairs.get(name)?.value)),
    );
  map.flow = !!source?.flow && pairs.size > 0;
  return map;
}

/** The text of an object that `readYaml` returned, or that was made from its parts. */
export function writeYaml(json: Json): string {
  const document = new Document(undefined, SCHEMA);
  document.contents = nodeOf(json, undefined);
  return document.toString(FORMAT);
}

/** The mapping in a text that the node wrote. */
export function storedYaml(text: string): Json {
  const json = readYaml(text);
  if (typeof json === 'string') throw new Error(json);
  return json;
}

/** The value of a flag, in any spelling of YAML 1.1. */
export const isOn = (value: unknown) => /^(true|yes|y|on)$/i.test(String(value));

/** Returns the name of a rule group, even if forms can't edit its YAML. */
export function groupNameOf(text: string): string {
  const name = parseDocument(text, SCHEMA).get('name');
  return typeof name === 'string' ? name : '';
}

/**
 * If the text is a rule file with exactly one group, as an exported file is, returns the YAML of that group.
 * Returns any other text unchanged.
 */
export function withoutFile(text: string): string {
  const file = /^groups:/m.test(text) ? readYaml(text) : '';
  if (typeof file === 'string' || Object.keys(file).length > 1) return text;
  const [group, ...others] = list(file['groups']);
  // A group without any rule is left in its file, because the user is probably still typing it.
  const isWhole = isObject(group) && objects(group['rules']).some((rule) => rule['expr']);
  return isWhole && others.length === 0 ? writeYaml(group) : text;
}
