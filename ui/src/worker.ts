// Parses large responses off the main thread, so that the web UI stays responsive.

import { fromText, type Grid, type MatrixOptions } from './matrix';

export interface Job {
  id: number;
  bytes: ArrayBuffer;
  grid: Grid;
  wanted: MatrixOptions;
}

self.onmessage = ({ data }: MessageEvent<Job>) => {
  const { id, bytes, grid, wanted } = data;
  try {
    postMessage({ id, matrix: fromText(new TextDecoder().decode(bytes), grid, wanted) });
  } catch (error) {
    postMessage({ id, error: String(error) });
  }
};
