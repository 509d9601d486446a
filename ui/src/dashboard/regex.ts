// A matcher for JavaScript's regular expressions whose work is counted, so that it can be stopped. The browser's own
// matcher can't be interrupted, and engines with linear time lack the lookarounds that dashboards use.
//
// It backtracks as ECMAScript specifies, so it finds the same match and groups as the browser. But it tries each choice at
// most twice at each position. Without lookarounds, a match therefore takes time proportional to the length of the
// expression times that of the text.

/** The size of a program is limited, because counted repetitions are written out: `(a{1000}){1000}` would be huge. */
const MAX_INSTRUCTIONS = 50_000;
const MAX_DEPTH = 50;
/** The maximum number of entries in `tried` for one match. */
const MAX_STATES = 1 << 22;

/** Thrown if an expression is valid, but has a backreference or needs too much work. */
export class Refused extends Error {}

type Test = (text: string, at: number) => boolean;

type Node =
  | { kind: 'character' | 'assert'; test: Test }
  | { kind: 'group'; branches: Node[][]; capture?: number }
  | { kind: 'look'; branches: Node[][]; behind: boolean; negated: boolean }
  | { kind: 'repeat'; node: Node; min: number; max: number; lazy: boolean; inner: Slots };

/** A range of slots that excludes `to`. Group n has its start in slot 2n and its end in the next slot. */
type Slots = { from: number; to: number };

type Choice = { op: 'choose'; id: number; first: number; second: number };
type Jump = { op: 'jump'; to: number };
type Instruction =
  | { op: 'forward' | 'backward' | 'assert'; test: Test }
  | { op: 'save'; slot: number }
  | ({ op: 'clear' } & Slots)
  // `enter` and `leave` surround an optional iteration of a repetition. The iteration fails if it matches
  // nothing.
  | { op: 'enter' }
  | { op: 'leave' }
  | { op: 'look'; code: Instruction[]; negated: boolean }
  | Choice
  | Jump;

export interface Program {
  code: Instruction[];
  choices: number;
  /** The approximate number of instructions, including those of lookarounds. */
  size: number;
  /** The name of each capturing group, if it has one. */
  names: (string | undefined)[];
}

const OPENING = /\((?:\?(?::|<?[=!]|<([^>]+)>))?/y;
const QUANTIFIER = /(?:([*+?])|\{(\d+)(,?)(\d*)\})(\??)/y;
const ATOM = /\[(?:[^\]\\]|\\.)*\]|\\(?:x[\da-fA-F]{2}|u[\da-fA-F]{4}|c[a-zA-Z]|0[0-7]{0,2}|k<|[^c])|./sy;

/** The browser decides what a single character, class or anchor matches. That takes constant time. */
function atomOf(source: string, flags: string): Node {
  if (/^\\([1-9]|k<)/.test(source)) throw new Refused('has a backreference');
  // A backslash is literal if it precedes a `c` that doesn't start a control escape.
  const native = new RegExp(source === '\\' ? '\\\\' : source, `${flags.replace(/[gy]/g, '')}y`);
  const test: Test = (text, at) => {
    native.lastIndex = at;
    return native.test(text);
  };
  if (/^(\^|\$|\\b|\\B)$/.test(source)) return { kind: 'assert', test };
  const ascii: boolean[] = [];
  const remembered: Test = (text, at) => {
    const code = text.charCodeAt(at);
    if (code > 127) return test(text, at);
    ascii[code] ??= test(text, at);
    return ascii[code];
  };
  return { kind: 'character', test: remembered };
}

/** Expects an expression that the browser accepts. */
function parse(source: string, flags: string, names: Program['names']): Node[][] {
  let at = 0;
  const take = (token: RegExp) => {
    token.lastIndex = at;
    const found = token.exec(source);
    at += found?.[0].length ?? 0;
    return found;
  };
  const item = (depth: number): Node => {
    const [opening, name] = take(OPENING) ?? [];
    if (!opening) return atomOf(take(ATOM)?.[0] ?? '', flags);
    if (source[at] === '?') throw new Refused('has a group with flags');
    const capture = opening === '(' || name ? { capture: names.push(name) } : {};
    const branches = alternatives(depth + 1);
    at++;
    if (!/[=!]$/.test(opening)) return { kind: 'group', branches, ...capture };
    return { kind: 'look', branches, behind: opening.includes('<'), negated: opening.endsWith('!') };
  };
  const repeated = (depth: number): Node => {
    const from = names.length * 2 + 2;
    const node = item(depth);
    const [found, sign, least, comma, most, lazy] = take(QUANTIFIER) ?? [];
    if (!found) return node;
    const min = sign ? Number(sign === '+') : Number(least);
    const isOpen = sign ? sign !== '?' : comma && !most;
    const max = isOpen ? Infinity : Number(most || least || 1);
    return { kind: 'repeat', node, min, max, lazy: !!lazy, inner: { from, to: names.length * 2 + 2 } };
  };
  const alternatives = (depth: number): Node[][] => {
    if (depth > MAX_DEPTH) throw new Refused('is nested too deeply');
    const branches: Node[][] = [[]];
    while (at < source.length && source[at] !== ')') {
      if (take(/\|/y)) branches.push([]);
      else branches.at(-1)?.push(repeated(depth));
    }
    return branches;
  };
  return alternatives(0);
}

class Compiler {
  choices = 0;
  size = 0;

  choice(code: Instruction[]): Choice {
    const choice: Choice = { op: 'choose', id: this.choices++, first: code.length + 1, second: 0 };
    code.push(choice);
    return choice;
  }

  /** A lookbehind is matched from right to left. */
  branches(code: Instruction[], branches: Node[][], backward: boolean): Instruction[] {
    const exits: Jump[] = [];
    for (const [index, nodes] of branches.entries()) {
      this.grow();
      const choice = index < branches.length - 1 && this.choice(code);
      for (const node of backward ? [...nodes].reverse() : nodes) this.node(code, node, backward);
      if (!choice) break;
      const exit: Jump = { op: 'jump', to: 0 };
      exits.push(exit);
      choice.second = code.push(exit);
    }
    for (const exit of exits) exit.to = code.length;
    return code;
  }

  private grow() {
    if (++this.size > MAX_INSTRUCTIONS) throw new Refused('is too large');
  }

  private node(code: Instruction[], node: Node, backward: boolean) {
    this.grow();
    if (node.kind === 'repeat') this.repeat(code, node, backward);
    else if (node.kind === 'look')
      code.push({ op: 'look', code: this.branches([], node.branches, node.behind), negated: node.negated });
    else if (node.kind === 'group') {
      if (node.capture) code.push({ op: 'save', slot: node.capture * 2 + Number(backward) });
      this.branches(code, node.branches, backward);
      if (node.capture) code.push({ op: 'save', slot: node.capture * 2 + Number(!backward) });
    } else if (node.kind === 'assert') code.push({ op: 'assert', test: node.test });
    else code.push({ op: backward ? 'backward' : 'forward', test: node.test });
  }

  private repeat(
    code: Instruction[],
    { node, min, max, lazy, inner }: Node & { kind: 'repeat' },
    backward: boolean,
  ) {
    const round = (mustAdvance: boolean) => {
      if (mustAdvance) code.push({ op: 'enter' });
      // Each iteration clears what the earlier iterations captured.
      if (inner.from < inner.to) code.push({ op: 'clear', ...inner });
      this.node(code, node, backward);
      if (mustAdvance) code.push({ op: 'leave' });
    };
    for (let count = 0; count < min; count++) round(false);
    const start = code.length;
    const choices: Choice[] = [];
    for (let left = max === Infinity ? 1 : max - min; left > 0; left--) {
      choices.push(this.choice(code));
      round(node.kind !== 'character');
    }
    if (max === Infinity) code.push({ op: 'jump', to: start });
    for (const choice of choices)
      [choice.first, choice.second] = lazy ? [code.length, choice.first] : [choice.first, code.length];
  }
}

/** Compiles an expression. Throws `Refused`, or the browser's `SyntaxError`. */
export function compile(source: string, flags: string): Program {
  if (source.length > MAX_INSTRUCTIONS) throw new Refused('is too large');
  new RegExp(source, flags);
  const names: Program['names'] = [];
  const compiler = new Compiler();
  const code = compiler.branches([], parse(source, flags, names), false);
  return { code, choices: compiler.choices, size: compiler.size, names };
}

/** The number of instructions that may still be executed. */
export interface Budget {
  steps: number;
}

/**
 * For each combination of a choice and a state, the number of the attempt that last tried it. Because
 * attempts are numbered, the table doesn't have to be cleared between them.
 */
let tried = new Float64Array(0);
let attempts = 0;

/**
 * Runs `code` from the position `start`. Returns the position at which the match ends, or -1 if there is no
 * match. `slots` is changed only if there is a match.
 */
function run(
  code: Instruction[],
  text: string,
  start: number,
  slots: number[],
  attempt: number,
  budget: Budget,
) {
  // The stack holds two kinds of pairs: an instruction with the state to backtrack to, and the bitwise
  // complement of a slot with the value to restore. A state is twice the position, plus `isEmpty`.
  const stack = [0, start * 2];
  const save = (slot: number, value: number) => {
    if (value !== slots[slot]) stack.push(~slot, slots[slot] ?? -1);
    slots[slot] = value;
  };
  while (stack.length > 0) {
    const popped = stack.pop() ?? 0;
    let next = stack.pop() ?? 0;
    if (next < 0) slots[~next] = popped;
    let at = popped >> 1;
    // `isEmpty` is 1 while the innermost optional iteration has matched nothing. One flag is enough: when
    // that iteration has matched something, the enclosing iterations have too.
    let isEmpty = popped & 1;
    for (let alive = next >= 0; alive;) {
      if (--budget.steps < 0) throw new Refused('takes too long');
      const step = code[next++];
      if (!step) return at;
      if (step.op === 'forward') {
        alive = at < text.length && step.test(text, at++);
        isEmpty = 0;
      } else if (step.op === 'choose') {
        const state = at * 2 + isEmpty;
        const entry = step.id * (text.length + 1) * 2 + state;
        alive = tried[entry] !== attempt;
        tried[entry] = attempt;
        if (alive) stack.push(step.second, state);
        next = step.first;
      } else if (step.op === 'jump') next = step.to;
      else if (step.op === 'save') save(step.slot, at);
      else if (step.op === 'enter') isEmpty = 1;
      else if (step.op === 'leave') alive = !isEmpty;
      else if (step.op === 'clear') {
        budget.steps -= step.to - step.from;
        for (let slot = step.from; slot < step.to; slot++) save(slot, -1);
      } else if (step.op === 'look') {
        const inner = [...slots];
        budget.steps -= slots.length;
        alive = run(step.code, text, at, inner, ++attempts, budget) >= 0 !== step.negated;
        for (const [slot, value] of alive ? inner.entries() : []) save(slot, value);
      } else if (step.op === 'assert') alive = step.test(text, at);
      else {
        alive = at > 0 && step.test(text, --at);
        isEmpty = 0;
      }
    }
  }
  return -1;
}

/** Finds the first match at or after `from`, in the form that `RegExp.exec` returns. Throws `Refused`. */
export function search(program: Program, text: string, from: number, budget: Budget): RegExpExecArray | null {
  const states = program.choices * (text.length + 1) * 2;
  if (states > MAX_STATES) throw new Refused('takes too long');
  if (tried.length < states) tried = new Float64Array(Math.min(MAX_STATES, states * 2));
  const slots: number[] = new Array(program.names.length * 2 + 2).fill(-1);
  budget.steps -= slots.length;
  // A choice that failed from one start fails from the next too, so all starts share one attempt.
  const attempt = ++attempts;
  for (let index = from; index <= text.length; index++) {
    const end = run(program.code, text, index, slots, attempt, budget);
    if (end < 0) continue;
    const parts = program.names.map((_, group) => {
      const [start = -1, stop] = slots.slice(group * 2 + 2, group * 2 + 4);
      return start < 0 ? undefined : text.slice(start, stop);
    });
    let groups: Record<string, string | undefined> | undefined;
    for (const [group, name] of program.names.entries()) {
      if (!name) continue;
      groups ??= Object.create(null) as NonNullable<typeof groups>;
      // Groups in different branches can share a name.
      groups[name] ??= parts[group];
    }
    return Object.assign([text.slice(index, end), ...parts], {
      index,
      input: text,
      groups,
    }) as RegExpExecArray;
  }
  return null;
}
