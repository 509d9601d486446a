// Random choices that are reproducible from a seed.

import { createHash } from 'node:crypto';

export class Random {
  /** The seed is derived from `name`. Set `QUORATE_TEST_SEED` to get other choices for the same name. */
  constructor(name) {
    const seed = `${process.env.QUORATE_TEST_SEED ?? ''}${name}`;
    this.state = createHash('sha256').update(seed).digest().readUInt32LE() || 1;
  }

  /** Returns a number that is at least 0 and less than 1, using xorshift. */
  share() {
    this.state ^= this.state << 13;
    this.state ^= this.state >>> 17;
    this.state ^= this.state << 5;
    return (this.state >>> 0) / 2 ** 32;
  }

  /** Returns an integer from `from` to `to`, including both. */
  integer(from, to) {
    return from + Math.floor(this.share() * (to - from + 1));
  }

  chance(share = 0.5) {
    return this.share() < share;
  }

  pick(items) {
    return items[this.integer(0, items.length - 1)];
  }

  some(items, share = 0.5) {
    return items.filter(() => this.chance(share));
  }

  list(least, most, make) {
    return Array.from({ length: this.integer(least, most) }, (_, at) => make(at));
  }

  /** Returns a number between `10 ** from` and `10 ** to`, with up to six significant digits. */
  size(from, to) {
    return Number((10 ** (from + this.share() * (to - from))).toPrecision(this.integer(1, 6)));
  }
}
