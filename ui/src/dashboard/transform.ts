// PLACEHOLDER (lead)

import type { Frame, Json } from './frame';

/** Applies a panel's transformations in order. Throws `Unsupported`. */
export function transform(
  frames: Frame[],
  _transformations: Json[],
  _interpolate: (text: string) => string,
): Frame[] {
  return frames;
}
