// The editors for PromQL, LogQL and YAML. They are in a separate chunk, which is loaded when a field is first
// used. The chunk's dependencies are passed in as options, because shared imports would create a third chunk.

import {
  autocompletion,
  type CompletionContext,
  closeBrackets,
  closeBracketsKeymap,
  closeCompletion,
  completionKeymap,
  currentCompletions,
  selectedCompletionIndex,
} from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { linter, lintGutter, setDiagnostics } from '@codemirror/lint';
import { EditorState, Prec, type Text } from '@codemirror/state';
import { Decoration, EditorView, keymap, lineNumbers, placeholder } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import {
  newCompleteStrategy,
  type PrometheusClient,
  PromQLExtension,
} from '@prometheus-io/codemirror-promql';
import { EqlSingle } from '@prometheus-io/lezer-promql';
import { applies, language, withFunctions } from './analysis/functions';
import type { Checked, Diagnostic } from './openapi';

export type { PrometheusClient };

const MAX_NAME_LENGTH = 256;
const QUOTED = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`[^`]*`/g;

/**
 * Closes the list of completions after a closing bracket, a number or a complete name, so that Enter executes
 * the query. The list stays open if the user has moved to one of its entries.
 */
function closeNeedlessCompletion(view: EditorView): false {
  const { state } = view;
  const before = state.sliceDoc(0, state.selection.main.head);
  const [word = ''] = /[\w:.]+$/.exec(before.slice(-MAX_NAME_LENGTH)) ?? [];
  const isWholeName =
    !!word && currentCompletions(state).some(({ label, apply }) => label === word && !apply);
  // Within a label's value or a range, digits are not a complete number, so the list stays open.
  const isInside = /["'`]|\[[^\]]*$/.test(before.replace(QUOTED, ''));
  const endsOperand = !isInside && (/^[\d.]+$/.test(word) || /[)\]}]$/.test(before.trimEnd()));
  if ((isWholeName || endsOperand) && !selectedCompletionIndex(state)) closeCompletion(view);
  return false;
}

/** A language other than PromQL. Positions are indexes into the text. */
export interface Language {
  hint: string;
  /** The parts that have a colour, in their order. */
  marks(
    text: string,
  ): { from: number; to: number; kind: 'comment' | 'string' | 'number' | 'word' | 'label' }[];
  complete(
    text: string,
    at: number,
    isExplicit: boolean,
  ): Promise<{ from: number; options: { label: string; apply?: string; detail?: string }[] } | undefined>;
  check(text: string): Promise<{ from: number; to: number; message: string }[]>;
}

interface EditorOptions {
  /** The default is PromQL. */
  language?: Language | undefined;
  text: string;
  label: string;
  hint: string;
  client: PrometheusClient;
  /**
   * Returns whether the text is in another language, in which case PromQL's completions and errors are not
   * shown.
   */
  isOtherLanguage: (text: string) => boolean;
  onChange: (text: string) => void;
  onRun: () => void;
}

export interface Editor {
  set(text: string): void;
  focus(at?: number): void;
  destroy(): void;
}

const theme = EditorView.theme({
  '&': { fontSize: '14px', color: 'var(--text)', backgroundColor: 'transparent' },
  '&.cm-focused': { outline: 'none' },
  '.cm-content': { fontFamily: 'var(--mono)', padding: '9px 0', caretColor: 'var(--text)' },
  '.cm-line': { padding: '0 12px' },
  '.cm-cursor': { borderLeftColor: 'var(--text)' },
  '.cm-placeholder': { color: 'var(--muted)' },
  '&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground, .cm-content ::selection':
    { backgroundColor: 'var(--select)' },
  '.cm-matchingBracket': { backgroundColor: 'var(--select)', outline: 'none' },
  '.cm-tooltip': {
    backgroundColor: 'var(--raised)',
    color: 'var(--text)',
    border: '1px solid var(--line)',
    borderRadius: '8px',
    boxShadow: 'var(--shadow)',
    overflow: 'hidden',
  },
  '.cm-tooltip.cm-tooltip-autocomplete > ul': {
    fontFamily: 'var(--mono)',
    fontSize: '13px',
    maxHeight: '18em',
  },
  '.cm-tooltip.cm-tooltip-autocomplete > ul > li': { padding: '4px 10px' },
  '.cm-tooltip-autocomplete ul li[aria-selected]': {
    backgroundColor: 'var(--accent)',
    color: 'var(--on-accent)',
  },
  '.cm-completionDetail': { color: 'inherit', opacity: '0.75', fontStyle: 'normal' },
  '.cm-completionInfo': { padding: '8px 12px', maxWidth: '340px' },
  '.comment': { color: 'var(--muted)' },
  '.string': { color: 'var(--code-string)' },
  '.number': { color: 'var(--code-number)' },
  '.word': { color: 'var(--code-word)' },
  '.label': { color: 'var(--code-label)' },
  '.cm-diagnostic': { padding: '6px 10px', borderLeft: '3px solid var(--bad)' },
});

const colours = HighlightStyle.define([
  { tag: tags.string, color: 'var(--code-string)' },
  { tag: [tags.number, tags.unit], color: 'var(--code-number)' },
  { tag: [tags.keyword, tags.function(tags.variableName), tags.operatorKeyword], color: 'var(--code-word)' },
  { tag: tags.labelName, color: 'var(--code-label)' },
  { tag: tags.comment, color: 'var(--muted)' },
]);

type Matchers = Parameters<PrometheusClient['labelValues']>[2];

/** Only equality matchers narrow the completions, because regular expressions are usually half typed. */
const equalities = (matchers: Matchers = []) =>
  matchers.filter(({ type, value }) => type === EqlSingle && value !== '');

/** The node returns at most 200 names, so every keystroke sends a new request instead of filtering the last list. */
function completion(client: PrometheusClient) {
  const remote: PrometheusClient = {
    ...client,
    // The matcher that is being typed is left out, because its value is incomplete and would match no series.
    labelValues: (label, metric, matchers) =>
      client.labelValues(
        label,
        metric,
        equalities(matchers).filter(({ name }) => name !== label),
      ),
    series: (metric, matchers, label) => client.series(metric, equalities(matchers), label),
  };
  const strategy = newCompleteStrategy({ remote });
  return async (context: CompletionContext) => {
    const found = await strategy.promQL(context);
    if (!found) return null;
    const { validFor: _, options, ...rest } = found;
    return { ...rest, options: withFunctions(options) };
  };
}

function promql({ client, isOtherLanguage }: EditorOptions) {
  const complete = completion(client);
  const lint = new PromQLExtension().getLinter().promQL();
  return [
    language,
    language.data.of({
      autocomplete: (context: CompletionContext) =>
        isOtherLanguage(context.state.doc.toString()) ? null : complete(context),
    }),
    // The grammar doesn't know `$__rate_interval` and the like. The node checks the query once they are filled in.
    linter(async (view) => {
      const text = view.state.doc.toString();
      return /\$\{?__/.test(text) || isOtherLanguage(text) ? [] : (await lint(view)).filter(applies);
    }),
  ];
}

function extensionsOf({ marks, complete, check }: Language) {
  const autocomplete = async ({ state, pos, explicit }: CompletionContext) => {
    const found = await complete(state.doc.toString(), pos, explicit);
    return found ? { ...found, validFor: /^[\w.-]*$/ } : null;
  };
  const data = [{ autocomplete, closeBrackets: { brackets: ['(', '[', '{', '"', '`'] } }];
  return [
    EditorState.languageData.of(() => data),
    EditorView.decorations.compute(['doc'], ({ doc }) =>
      Decoration.set(
        marks(doc.toString()).map(({ from, to, kind }) => Decoration.mark({ class: kind }).range(from, to)),
      ),
    ),
    linter(async ({ state }) =>
      (await check(state.doc.toString())).map((found) => ({ ...found, severity: 'error' as const })),
    ),
  ];
}

/** The content security policy forbids `<style>` elements but allows the adopted style sheets of a shadow root. */
function shadowIn(host: HTMLElement) {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' });
  root.replaceChildren();
  const parent = document.createElement('div');
  root.append(parent);
  return { root, parent };
}

export function mount(host: HTMLElement, options: EditorOptions): Editor {
  const run = () => {
    options.onRun();
    return true;
  };
  const view = new EditorView({
    ...shadowIn(host),
    state: EditorState.create({
      doc: options.text,
      extensions: [
        history(),
        bracketMatching(),
        closeBrackets(),
        Prec.highest(keymap.of([{ key: 'Enter', run: closeNeedlessCompletion }])),
        autocompletion({ icons: false }),
        options.language ? extensionsOf(options.language) : promql(options),
        syntaxHighlighting(colours),
        theme,
        EditorView.lineWrapping,
        placeholder(options.language?.hint ?? options.hint),
        EditorView.contentAttributes.of({ 'aria-label': options.label }),
        // Enter executes the query, unless it accepts a completion. Shift-Enter inserts a new line.
        keymap.of(completionKeymap),
        Prec.low(keymap.of([{ key: 'Enter', run }])),
        keymap.of([{ key: 'Mod-Enter', run }, ...closeBracketsKeymap, ...historyKeymap]),
        Prec.lowest(
          keymap.of(
            defaultKeymap.filter(({ key }) => key !== 'Enter').concat({ key: 'Shift-Enter', run: newline }),
          ),
        ),
        EditorView.updateListener.of((update) => {
          if (update.docChanged) options.onChange(update.state.doc.toString());
        }),
      ],
    }),
  });
  return {
    set(text) {
      if (text !== view.state.doc.toString())
        view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
    },
    focus(at) {
      view.focus();
      if (at !== undefined) view.dispatch({ selection: { anchor: Math.min(at, view.state.doc.length) } });
    },
    destroy: () => view.destroy(),
  };
}

function newline(view: EditorView): boolean {
  view.dispatch(view.state.replaceSelection('\n'));
  return true;
}

export interface YamlEditor {
  /** Replaces the text without reporting a change. */
  set(text: string): void;
  mark(checked: Checked): void;
  goTo(place: Diagnostic): void;
  destroy(): void;
}

interface YamlOptions extends Pick<EditorOptions, 'text' | 'label' | 'onChange'> {
  isReadOnly: boolean;
}

const yamlTheme = EditorView.theme({
  '&': { maxHeight: '65vh' },
  '.cm-content, .cm-gutter': { minHeight: '200px' },
  '.cm-scroller': { overflow: 'auto', fontFamily: 'var(--mono)', fontSize: '13px' },
  '.cm-gutters': { backgroundColor: 'var(--back)', color: 'var(--muted)', border: 'none' },
});

/** Colours keys and comment lines. This needs no parser, because a mistake only causes a wrong colour. */
const yamlColours = EditorView.decorations.compute(['doc'], ({ doc }) =>
  Decoration.set(
    [...doc.toString().matchAll(/^([ -]*)(?:(#.*)|(\w[\w.]*)(?=:(?: |$)))/gm)].map(
      ({ index, 0: all, 1: indent = '', 2: comment }) =>
        Decoration.mark({ class: comment ? 'comment' : 'label' }).range(
          index + indent.length,
          index + all.length,
        ),
    ),
  ),
);

/** Returns the range from a finding's position to the end of its line. */
function rangeOf(doc: Text, { line, column }: Diagnostic) {
  const { from, to } = doc.line(Math.max(1, Math.min(line, doc.lines)));
  return { from: Math.max(from, Math.min(from + column - 1, to - 1)), to };
}

export function mountYaml(host: HTMLElement, { text, label, isReadOnly, onChange }: YamlOptions): YamlEditor {
  let isSetting = false;
  const view = new EditorView({
    ...shadowIn(host),
    doc: text,
    extensions: [
      history(),
      lintGutter(),
      lineNumbers(),
      yamlColours,
      theme,
      yamlTheme,
      EditorView.lineWrapping,
      EditorState.readOnly.of(isReadOnly),
      EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
      // Tab is not bound, so that it leaves the editor.
      keymap.of([...defaultKeymap, ...historyKeymap]),
      EditorView.updateListener.of(({ docChanged, state }) => {
        if (docChanged && !isSetting) onChange(state.doc.toString());
      }),
    ],
  });
  return {
    set(now) {
      if (now === view.state.doc.toString()) return;
      isSetting = true;
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: now } });
      isSetting = false;
    },
    mark({ errors, warnings }) {
      const marks = (severity: 'error' | 'warning', all: Diagnostic[]) =>
        all.map((one) => ({ ...rangeOf(view.state.doc, one), severity, message: one.message }));
      view.dispatch(setDiagnostics(view.state, [...marks('error', errors), ...marks('warning', warnings)]));
    },
    goTo(place) {
      view.focus();
      view.dispatch({ selection: { anchor: rangeOf(view.state.doc, place).from }, scrollIntoView: true });
    },
    destroy: () => view.destroy(),
  };
}
