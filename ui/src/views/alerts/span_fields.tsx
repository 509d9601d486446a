// The fields for the start and the end of a silence or an override.

import { ButtonGroup } from '../../components';
import { type Span, timeText, useTimeRange } from '../../time';

export interface TypedSpan {
  start: string;
  end: string;
}

interface SpanProps {
  typed: TypedSpan;
  /** The span that the typed texts describe, or the reason why they are invalid. */
  span: Span | string;
  /** The presets, keyed by their titles. */
  presets: Record<string, Partial<TypedSpan>>;
  presetsLabel: string;
  onChange: (typed: Partial<TypedSpan>) => void;
}

export function SpanFields({ typed, span, presets, presetsLabel, onChange }: SpanProps) {
  const { zone } = useTimeRange();
  const [chosen] =
    Object.entries(presets).find(
      ([, { start = typed.start, end = typed.end }]) => start === typed.start && end === typed.end,
    ) ?? [];
  return (
    <>
      <div class="when">
        <label>
          Start
          <input
            required
            value={typed.start}
            onInput={(event) => onChange({ start: event.currentTarget.value })}
          />
        </label>
        <label>
          Duration or end
          <input
            required
            value={typed.end}
            onInput={(event) => onChange({ end: event.currentTarget.value })}
          />
        </label>
        <ButtonGroup
          label={presetsLabel}
          options={Object.keys(presets)}
          chosen={chosen}
          onChoice={(title) => onChange(presets[title] ?? {})}
        />
      </div>
      {typeof span === 'string' ? (
        <p class="invalid" role="alert">
          {span}
        </p>
      ) : (
        <p class="faint">
          From {timeText(span.fromMs, zone)} until {timeText(span.toMs, zone)},{' '}
          {zone === 'local' ? 'local time' : zone}
        </p>
      )}
    </>
  );
}
