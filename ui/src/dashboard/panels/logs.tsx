// The logs panel.

import { useMemo, useRef } from 'preact/hooks';
import { highlightsOf } from '../../logs/highlights';
import { LineList } from '../../logs/line_list';
import { inOrder, type Line } from '../../logs/lines';
import { logsUrl } from '../../logs/links';
import { visible } from '../../logs/text';
import { shortened } from '../../series';
import { plural } from '../../units';
import { text } from '../read';
import { commonLabels, linesIn, withKnown, withoutRepeats } from './log_rows';
import { NoData, type ViewProps } from './parts';

/**
 * Highlights are limited, because each is searched for in every visible line, and a panel can have a hundred
 * queries.
 */
const MAX_HIGHLIGHTS = 20;

export function Logs(view: ViewProps) {
  const { panel, options, frames, span, cuts, context } = view;
  const order = options['sortOrder'] === 'Ascending' ? 'oldest-first' : 'newest-first';
  const strategy = text(options['dedupStrategy']);
  const before = useRef<Line[]>([]);
  const all = useMemo(
    () => inOrder(withKnown(frames.flatMap(linesIn), before.current), order),
    [frames, order],
  );
  before.current = all;
  const lines = useMemo(() => withoutRepeats(all, strategy), [all, strategy]);
  const highlights = useMemo(
    () =>
      [...new Set(frames.map(({ logQuery = '' }) => logQuery))]
        .flatMap(highlightsOf)
        .slice(0, MAX_HIGHLIGHTS),
    [frames],
  );
  if (all.length === 0) {
    const hasSamples = frames.some(({ fields }) => fields.some(({ type }) => type === 'number'));
    return <NoData {...view} text={hasSamples ? 'The query returns samples, and not lines.' : 'No lines'} />;
  }
  const common = options['showCommonLabels'] === true ? commonLabels(all) : [];
  const repeats =
    lines.length < all.length ? `, and ${plural(all.length - lines.length, 'hidden repeat')}` : '';
  const note = `${plural(lines.length, 'line')}${repeats}${cuts.length > 0 ? '; more match' : ''}`;
  const searched = frames.filter(({ logQuery }) => logQuery);
  return (
    <>
      {common.length > 0 && (
        <p class="dp-common">
          Common labels
          {common.map(([name, value]) => (
            <bdi key={name}>{visible(`${name}=${shortened(value, 60)}`)}</bdi>
          ))}
        </p>
      )}
      <div class="dp-lines">
        <LineList
          {...{ lines, highlights }}
          zone={context.zone}
          label={`Lines of ${context.interpolate(text(panel['title'])) || 'the panel'}`}
          showTime={options['showTime'] === true}
          showLabels={options['showLabels'] === true}
          wrap={options['wrapLogMessage'] === true}
          prettyJson={options['prettifyLogMessage'] === true}
          details={options['enableLogDetails'] !== false}
        />
      </div>
      <p class="dp-lines-note">
        <span title={[`${note}.`, ...cuts].join(' ')}>{note}</span>
        {searched.map(({ refId, logQuery = '' }) => (
          <a key={refId} href={logsUrl(logQuery, span)}>
            {searched.length > 1 ? `Open ${refId} in Logs` : 'Open in Logs'}
          </a>
        ))}
      </p>
    </>
  );
}
