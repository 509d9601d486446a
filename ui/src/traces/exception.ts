// The exception of a span, by OpenTelemetry's semantic conventions.

import { type Attributed, type Span, valueText } from './otlp';

/** An exception may have an empty type or an empty message. */
export interface Exception {
  type: string;
  message: string;
}

function attributeOf({ attributes = [] }: Attributed, name: string): string {
  return valueText(attributes.find(({ key }) => key === name)?.value);
}

/**
 * Returns the span's last exception event. Earlier ones are ignored, because the span kept running after
 * them. If there is no such event, the exception is read from the span's attributes.
 */
export function exceptionOf({ otlp }: Span): Exception {
  const source = otlp.events?.filter(({ name }) => name === 'exception').at(-1) ?? otlp;
  return {
    type: attributeOf(source, 'exception.type') || attributeOf(otlp, 'error.type'),
    message: attributeOf(source, 'exception.message'),
  };
}
