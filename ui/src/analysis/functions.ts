// Adds Quorate's own functions to the PromQL editor, which uses Prometheus's grammar.

import type { Completion } from '@codemirror/autocomplete';
import type { Diagnostic } from '@codemirror/lint';
import { LanguageType, promQLLanguage } from '@prometheus-io/codemirror-promql';
import { parser } from '@prometheus-io/lezer-promql';

const FUNCTIONS = new Map([
  ['anomaly_expected', 'Return the value that the past of each series suggests'],
  ['anomaly_lower', 'Return the lower end of the expected range of each series'],
  ['anomaly_score', 'Score each series against its past: above 1 is unusually high, below -1 unusually low'],
  ['anomaly_upper', 'Return the upper end of the expected range of each series'],
  ['correlation_over_time', 'Calculate the correlation of two range vectors, from -1 to 1'],
  ['covariance_over_time', 'Calculate the covariance of two range vectors'],
  ['forecast', 'Predict the value of each series a number of seconds ahead'],
  ['outlier_score', 'Score each series of a range vector against the others: above 1 is unlike them'],
]);

/**
 * The grammar has a fixed list of functions. Our functions are parsed as if they were this function, which
 * also returns an instant vector.
 */
const STAND_IN = 'acosh';

type Specializer = NonNullable<Parameters<typeof parser.configure>[0]['specializers']>[number]['from'];

/**
 * The functions with which the grammar classifies an identifier. They are read from the parser's internals,
 * because the package exports neither the functions nor their terms.
 */
const [, contextual, functionNames] = (
  parser as unknown as { specializerSpecs: [unknown, { external: Specializer }, { get: Specializer }] }
).specializerSpecs;

/**
 * Classifies our functions as the stand-in. The shift removes the lowest bit of the specialized term, which
 * is a flag.
 */
const classify: Specializer = (name, stack) =>
  FUNCTIONS.has(name) ? functionNames.get(STAND_IN, stack) >> 1 : contextual.external(name, stack);

export const language = promQLLanguage(LanguageType.PromQL).configure({
  specializers: [{ from: contextual.external, to: classify }],
});

/**
 * Returns false for a diagnostic about the stand-in, whose signature doesn't apply to our functions. The node
 * checks their arguments when the query runs.
 */
export const applies = ({ message }: Diagnostic) => !message.includes(`"${STAND_IN}"`);

/** Adds our functions wherever Prometheus's are offered. */
export function withFunctions(options: readonly Completion[]): readonly Completion[] {
  const model = options.find(({ label, type }) => label === STAND_IN && type === 'function');
  return model
    ? [...options, ...[...FUNCTIONS].map(([label, info]) => ({ ...model, label, info }))]
    : options;
}
