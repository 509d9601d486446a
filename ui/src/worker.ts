// Reads large answers, so that the page can be used meanwhile.

import { fromText, type Grid, type Wanted } from './matrix';

export interface Job {
  id: number;
  bytes: ArrayBuffer;
  grid: Grid;
  wanted: Wanted;
}

self.onmessage = ({ data }: MessageEvent<Job>) => {
  const { id, bytes, grid, wanted } = data;
  try {
    postMessage({ id, matrix: fromText(new TextDecoder().decode(bytes), grid, wanted) });
  } catch (error) {
    postMessage({ id, error: String(error) });
  }
};
