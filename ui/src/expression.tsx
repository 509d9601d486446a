// The input field for a query. It starts as a plain text area and is replaced by the editor on first use.

import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { completionClient } from './completion';
import type { Editor, Language } from './editor';
import { isTraceMetrics } from './trace_metrics';

interface ExpressionProps {
  /** The text to show. Typing doesn't change this property; it is reported through `onChange`. */
  value: string;
  label: string;
  onChange: (text: string) => void;
  onRun: () => void;
  focused?: boolean;
  /** The default is PromQL. */
  language?: Language;
}

const HINT = 'Enter a metric name or a PromQL query';

let loaded: Promise<typeof import('./editor')> | undefined;

/** Loads the editor. If that fails, the plain field stays and the next focus tries again. */
async function load() {
  loaded ??= import('./editor');
  return loaded.catch(() => {
    loaded = undefined;
    return undefined;
  });
}

/** A plain field, and the editor that takes its place. */
function useEditor({ value, label, language, onChange, onRun }: ExpressionProps) {
  const host = useRef<HTMLDivElement>(null);
  const field = useRef<HTMLTextAreaElement>(null);
  const editor = useRef<Editor>(undefined);
  const text = useRef(value);
  const typed = (now: string) => {
    text.current = now;
    onChange(now);
  };
  // The editor is created once, but these callbacks change with every render.
  const latest = useRef({ typed, onRun });
  latest.current = { typed, onRun };
  useLayoutEffect(() => {
    typed(value);
    editor.current?.set(value);
    if (field.current && field.current.value !== value) field.current.value = value;
  }, [value]);
  useEffect(() => () => editor.current?.destroy(), []);
  const replace = async () => {
    const { mount } = (await load()) ?? {};
    const plain = field.current;
    if (!mount || editor.current || !host.current || !plain) return;
    const at = document.activeElement === plain ? plain.selectionStart : undefined;
    editor.current = mount(host.current, {
      ...{ text: text.current, label, hint: HINT, client: completionClient, isOtherLanguage: isTraceMetrics },
      language,
      onChange: (now) => latest.current.typed(now),
      onRun: () => latest.current.onRun(),
    });
    plain.hidden = true;
    if (at !== undefined) editor.current.focus(at);
  };
  const focus = () => (editor.current ? editor.current.focus() : field.current?.focus());
  return { host, field, typed, replace, focus };
}

export function Expression(props: ExpressionProps) {
  const { host, field, typed, replace, focus } = useEditor(props);
  useLayoutEffect(() => {
    if (props.focused) focus();
  }, []);
  const keys = (event: KeyboardEvent) => {
    if (event.key !== 'Enter' || event.shiftKey) return;
    event.preventDefault();
    props.onRun();
  };
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: forwards the focus to the field inside
    <div
      class="expression"
      data-search
      tabIndex={-1}
      onFocus={(event) => event.target === event.currentTarget && focus()}
    >
      <textarea
        ref={field}
        rows={1}
        aria-label={props.label}
        placeholder={props.language?.hint ?? HINT}
        spellcheck={false}
        autocapitalize="off"
        onFocus={replace}
        onPointerEnter={replace}
        onInput={(event) => typed(event.currentTarget.value)}
        onKeyDown={keys}
      />
      <div ref={host} />
    </div>
  );
}

/** Shows a parse error at its position. The node reports it as `1:5: parse error: …`, counting from 1. */
export function ParseError({ message, expression }: { message: string; expression: string }) {
  const found = /(?:^|: )(\d+):(\d+): (.*)$/s.exec(message);
  if (!found) return <bdi>{message}</bdi>;
  const line = expression.split('\n')[Number(found[1]) - 1] ?? '';
  const at = Math.min(line.length, Number(found[2]) - 1);
  const from = Math.max(0, at - 60);
  return (
    <>
      <bdi>{found[3]}</bdi>
      <pre>
        {from > 0 && '…'}
        {line.slice(from, at)}
        <mark>{line.slice(at, at + 1) || ' '}</mark>
        {line.slice(at + 1, at + 60)}
      </pre>
    </>
  );
}
