// The text panel.

import { type ComponentChild, h } from 'preact';
import { useMemo } from 'preact/hooks';
import { text } from '../read';
import { htmlOf } from './markdown';
import { MAX_CHARS, type Markup, markupOf, textOf } from './markup';
import { cutNote } from './options';
import { Anchor, Note, type ViewProps } from './parts';

function rendered(node: Markup): ComponentChild {
  if (typeof node === 'string') return node;
  const { tag, href } = node;
  const children = node.children.map(rendered);
  if (tag === 'a')
    return href ? <Anchor url={href}>{textOf(node).trim() ? children : href}</Anchor> : children;
  // Headings become `div` elements, so that they don't appear in the outline of the page.
  return /^h\d$/.test(tag) ? <div class={`dp-heading dp-${tag}`}>{children}</div> : h(tag, null, children);
}

export function Text({ options, context }: ViewProps) {
  const whole = context.interpolate(text(options['content']));
  const mode = options['mode'];
  const content = useMemo(() => {
    const source = whole.slice(0, MAX_CHARS);
    if (mode === 'code' || mode === 'text') return <pre>{source}</pre>;
    return markupOf(mode === 'html' ? source : htmlOf(source)).map(rendered);
  }, [whole, mode]);
  return (
    <>
      <div class="dp-text dp-scroll" tabIndex={0}>
        {content}
      </div>
      <Note text={cutNote(MAX_CHARS, whole.length, 'characters')} />
    </>
  );
}
