// The editor for a YAML document, with the node's findings at their lines.

import { useLayoutEffect, useRef } from 'preact/hooks';
import { ErrorMessage, Placeholder } from '../../components';
import type { YamlEditor } from '../../editor';
import type { Checked, Diagnostic } from '../../openapi';
import { useRequest } from '../../query';

interface YamlFieldProps {
  label: string;
  text: string;
  /** If `onChange` is undefined, the text is read-only. */
  onChange: ((text: string) => void) | undefined;
  checked: Checked | undefined;
  /** The cursor moves to this finding whenever the property is a different object. */
  place: Diagnostic | undefined;
}

export function YamlField({ label, text, onChange, checked, place }: YamlFieldProps) {
  const { data: chunk, error } = useRequest('editor', () => import('../../editor'));
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<YamlEditor>(undefined);
  const latest = useRef({ text, onChange });
  latest.current = { text, onChange };
  const isReadOnly = !onChange;
  useLayoutEffect(() => {
    if (!chunk || !host.current) return;
    const typed = (now: string) => latest.current.onChange?.(now);
    editor.current = chunk.mountYaml(host.current, { label, text, isReadOnly, onChange: typed });
    return () => editor.current?.destroy();
  }, [chunk, isReadOnly]);
  useLayoutEffect(() => editor.current?.set(text), [text]);
  useLayoutEffect(() => checked && editor.current?.mark(checked), [chunk, isReadOnly, checked]);
  useLayoutEffect(() => place && editor.current?.goTo(place), [chunk, place]);
  if (error) return <ErrorMessage error={error} />;
  return chunk ? <div class="yaml-field" ref={host} /> : <Placeholder height={240} />;
}
