// The modules of the web UI that turn results into the texts of a panel.

import { loaderOf } from '../tests/load.mjs';

const load = loaderOf('dashboard');

export const { nameOf } = await load('frame');
export const { calculated, columnsOf, isHidden, timesOf } = await load('panels/fields');
export const { joined } = await load('panels/units');

export const { migrate } = await load('panels/migrate');
export const { oldTable } = await load('panels/old_table');
export const { readingsOf } = await load('panels/readings');
export const { check } = await load('panels/support');
export const { framesOf, resultOf } = await load('results');
export const { transform } = await load('transform');
export const { samplesOnly, withGaps } = await load('transformations/samples');

const GREY = [128, 128, 128, 1];

export const CONTEXT = {
  theme: { dark: true, surface: GREY, text: GREY, series: () => GREY },
  zone: 'UTC',
  interpolate: (text) => text,
};
