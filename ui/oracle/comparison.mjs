// Compares many generated cases, and tells deliberate differences from faults.

import assert from 'node:assert/strict';
import { inspect, isDeepStrictEqual } from 'node:util';

const MAX_PRINTED = 4;

export const printed = (value) =>
  inspect(value, { depth: 8, breakLength: Infinity, compact: true, maxArrayLength: 30 });

export class Comparison {
  #faults = [];
  #equal = 0;

  /** `deliberate` has, for the reason of each deliberate difference, a function that recognises its cases. */
  constructor(deliberate = {}) {
    this.deliberate = Object.entries(deliberate).map(([reason, applies]) => ({ reason, applies, count: 0 }));
  }

  add(input, ours, theirs) {
    if (isDeepStrictEqual(ours, theirs)) this.#equal++;
    else {
      const known = this.deliberate.find(({ applies }) => applies({ ...input, ours, theirs }));
      if (known) known.count++;
      else this.#faults.push(`${printed(input)}\n  Quorate: ${printed(ours)}\n  Grafana: ${printed(theirs)}`);
    }
  }

  /** Also fails for a listed difference that no longer occurs, so that the list stays true. */
  finish(context) {
    context.diagnostic(`${this.#equal} equal`);
    for (const { reason, count } of this.deliberate) context.diagnostic(`${count} differ: ${reason}`);
    const shortest = this.#faults.sort((a, b) => a.length - b.length).slice(0, MAX_PRINTED);
    if (shortest.length > 0) assert.fail(`${this.#faults.length} cases differ:\n${shortest.join('\n')}`);
    assert.ok(this.#equal > 0, 'no case is equal');
    // Another seed may not produce a rare difference.
    if (process.env.QUORATE_TEST_SEED) return;
    const unused = this.deliberate.filter(({ count }) => count === 0).map(({ reason }) => reason);
    assert.deepEqual(unused, [], 'these differences no longer occur');
  }
}

/** Sums in another order differ in their last digits, and zero has a sign. */
export const rounded = (value) => (typeof value === 'number' ? Number(value.toPrecision(10)) + 0 : value);
