// Ask anything.

import { useRef } from 'preact/hooks';
import { Expression } from '../expression';
import { Icon, IconButton } from '../parts';
import { change, now, usePlace } from '../place';
import { remember } from '../recent';
import { type TimeRange, useTimeRange } from '../time';
import { Beginnings } from './beginnings';
import { CHOICES, paramOf, Result } from './result';

interface QuestionProps {
  place: number;
  of: number;
  asked: string;
  time: TimeRange;
  onAsk: (text: string) => void;
  onRemove: () => void;
}

function Question({ place, of, asked, time, onAsk, onRemove }: QuestionProps) {
  const text = useRef(asked);
  const run = () => {
    const query = text.current.trim();
    if (query) remember(query);
    now.set(Date.now());
    onAsk(query);
  };
  const label = of > 1 ? `Query ${place + 1}` : 'Query';
  return (
    <section class="question" aria-label={label}>
      <div class="ask">
        <Expression
          value={asked}
          label={label}
          onChange={(typed) => (text.current = typed)}
          onRun={run}
          focused={!asked && place === 0}
        />
        <button type="button" class="main" onClick={run}>
          Ask
        </button>
        {of > 1 && <IconButton icon="close" label={`Remove query ${place + 1}`} onClick={onRemove} />}
      </div>
      {asked && <Result key={asked} expression={asked} place={place} time={time} />}
    </section>
  );
}

export function Explore() {
  const { params } = usePlace();
  const time = useTimeRange();
  const asked = params.getAll('q');
  const shown = asked.length > 0 ? asked : [''];
  const set = (place: number, text: string | undefined) => {
    const next = shown.flatMap((old, at) => (at !== place ? [old] : text === undefined ? [] : [text]));
    const changes: Record<string, string[]> = { q: next.some(Boolean) ? next : [] };
    for (const choice of CHOICES) {
      // What was chosen moves up with its query. Another query has other series.
      if (text === undefined) {
        for (let at = place; at < shown.length; at++)
          changes[paramOf(choice, at)] = params.getAll(paramOf(choice, at + 1));
      } else if (text !== shown[place] && choice !== 'shape') changes[paramOf(choice, place)] = [];
    }
    change(changes);
  };
  return (
    <>
      <h1 class="unseen">Explore</h1>
      {shown.map((text, place) => (
        <Question
          key={place}
          {...{ place, time }}
          of={shown.length}
          asked={text}
          onAsk={(next) => set(place, next)}
          onRemove={() => set(place, undefined)}
        />
      ))}
      {asked.some(Boolean) ? (
        <p>
          <button type="button" onClick={() => change({ q: [...asked, ''] })}>
            <Icon name="plus" /> Another query
          </button>
        </p>
      ) : (
        <Beginnings />
      )}
    </>
  );
}
