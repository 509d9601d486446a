// Miller's projection from latitude and longitude to map coordinates.

export type XY = [number, number];

/** The map is cut in the Bering Strait, where no country is. */
const WEST = -169;
const [NORTH, SOUTH] = [84, -58];
const UNITS_A_DEGREE = 10;

const RADIAN = Math.PI / 180;
const up = (latitude: number) => (1.25 * Math.asinh(Math.tan(0.8 * latitude * RADIAN))) / RADIAN;

/** Latitudes beyond the map are clamped to its edge. */
export function project(latitude: number, longitude: number): XY {
  const down = up(NORTH) - up(Math.min(NORTH, Math.max(SOUTH, latitude)));
  return [((longitude - WEST + 360) % 360) * UNITS_A_DEGREE, down * UNITS_A_DEGREE];
}

export const WORLD = { width: 360 * UNITS_A_DEGREE, height: project(SOUTH, 0)[1] };
