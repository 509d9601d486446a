// Random choices that a seed repeats.

import { createHash } from 'node:crypto';

export class Random {
  /** `QUORATE_TEST_SEED` gives other choices for the same name. */
  constructor(name) {
    const seed = `${process.env.QUORATE_TEST_SEED ?? ''}${name}`;
    this.state = createHash('sha256').update(seed).digest().readUInt32LE() || 1;
  }

  /** From 0 to below 1, by xorshift. */
  share() {
    this.state ^= this.state << 13;
    this.state ^= this.state >>> 17;
    this.state ^= this.state << 5;
    return (this.state >>> 0) / 2 ** 32;
  }

  /** Both ends are possible. */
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

  /** A positive number with up to six digits, between two powers of ten. */
  size(from, to) {
    return Number((10 ** (from + this.share() * (to - from))).toPrecision(this.integer(1, 6)));
  }
}
