// Converts a common subset of Markdown into HTML. The result is as untrusted as the source, so only
// `markup.ts` may show it. Every search is bounded, so that no text takes quadratic time.

const MAX_DEPTH = 8;

const escaped = (text: string) => text.replace(/[&<>"]/g, (char) => `&#${char.charCodeAt(0)};`);

const INLINE = new RegExp(
  [
    /\\(?<literal>[^\w\s])/,
    /(?<ticks>`{1,3})(?<code>[^`].{0,500}?)\k<ticks>/,
    /<(?<auto>https?:\/\/[^\s<>]{1,2000})>/,
    /(?<tag><\/?[a-zA-Z][^<>]{0,2000}>)/,
    /(?<image>!?)\[(?<label>(?:[^[\]]|\[[^[\]]{0,200}\]){0,300})\]\((?<url>(?:[^\s()]|\([^\s()]{0,200}\)){0,2000})(?: "[^"]{0,200}")?\)/,
    /(?<bare>\bhttps?:\/\/[^\s<>]{0,2000}[\w/=#])/,
    /(?<mark>\*\*|~~|\*)(?<marked>[^\s*](?:.{0,500}?[^\s])??)\k<mark>(?!\*)/,
    /\b(?<line>__?)(?<lined>[^\s_].{0,500}?)\k<line>\b/,
    /(?<end> {2}\n)/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gs',
);

function inline(text: string, depth = 0): string {
  if (depth > MAX_DEPTH) return text;
  return text.replace(INLINE, (...match) => {
    const found: Record<string, string | undefined> = match.at(-1);
    const { literal, code, tag, image, label = '', url, end } = found;
    const address = found['auto'] ?? found['bare'];
    if (literal) return `&#${literal.charCodeAt(0)};`;
    if (code) return `<code>${escaped(code)}</code>`;
    if (tag) return tag;
    if (end) return '<br>';
    if (address) return `<a href="${escaped(address)}">${escaped(address)}</a>`;
    if (image) return `<img alt="${escaped(label)}">`;
    if (url !== undefined) return `<a href="${escaped(url)}">${inline(label, depth + 1)}</a>`;
    const mark = found['mark'] ?? found['line'] ?? '';
    const name = mark === '~~' ? 'del' : mark.length === 2 ? 'strong' : 'em';
    return `<${name}>${inline(found['marked'] ?? found['lined'] ?? '', depth + 1)}</${name}>`;
  });
}

const ITEM = /^( {0,3})([-*+]|\d{1,9}[.)]) +/;
const HEADING = /^ {0,3}(#{1,6}) /;
const FENCE = /^ {0,3}(```|~~~)/;
const QUOTE = /^ {0,3}> ?/;
const isRule = (line: string) => /^(-{3,}|\*{3,}|_{3,})$/.test(line.replaceAll(' ', ''));
const startsBlock = (line: string) =>
  [ITEM, HEADING, FENCE, QUOTE].some((start) => start.test(line)) || isRule(line);

function tableOf([head = '', , ...body]: string[]): string {
  const row = (line: string, tag: string) => {
    const cells = line
      .trim()
      .replace(/^\||\|$/g, '')
      .split(/(?<!\\)\|/);
    return `<tr>${cells.map((cell) => `<${tag}>${inline(cell.trim())}</${tag}>`).join('')}</tr>`;
  };
  return `<table>${row(head, 'th')}${body.map((line) => row(line, 'td')).join('')}</table>`;
}

function listOf(lines: string[], depth: number): string {
  const indent = (line: string) => line.length - line.trimStart().length;
  const own = indent(lines[0] ?? '');
  const items: string[][] = [];
  for (const line of lines) {
    if (ITEM.test(line) && indent(line) < own + 2) items.push([line.replace(ITEM, '')]);
    else items.at(-1)?.push(line.slice(Math.min(indent(line), own + 2)));
  }
  const tag = /^ *\d/.test(lines[0] ?? '') ? 'ol' : 'ul';
  return `<${tag}>${items.map((item) => `<li>${blocks(item, depth + 1)}</li>`).join('')}</${tag}>`;
}

function blocks(lines: string[], depth: number): string {
  if (depth > MAX_DEPTH) return escaped(lines.join('\n'));
  let [html, at] = ['', 0];
  /** Takes the current line, and the following ones that belong to it. */
  const take = (belongs: (line: string) => boolean = () => false) => {
    const start = at++;
    while (at < lines.length && belongs(lines[at] ?? '')) at++;
    return lines.slice(start, at);
  };
  while (at < lines.length) {
    const [line = '', next = ''] = lines.slice(at, at + 2);
    const level = HEADING.exec(line)?.[1]?.length;
    if (line.trim() === '') take();
    else if (FENCE.test(line)) {
      html += `<pre>${escaped(
        take((each) => !FENCE.test(each))
          .slice(1)
          .join('\n'),
      )}</pre>`;
      at++;
    } else if (level)
      html += `<h${level}>${inline(
        take()
          .join()
          .replace(HEADING, '')
          .replace(/ #{1,6}$/, ''),
      )}</h${level}>`;
    else if (isRule(line)) {
      html += '<hr>';
      at++;
    } else if (QUOTE.test(line)) {
      const quoted = take((each) => QUOTE.test(each)).map((each) => each.replace(QUOTE, ''));
      html += `<blockquote>${blocks(quoted, depth + 1)}</blockquote>`;
    } else if (ITEM.test(line)) {
      html += listOf(
        take((each) => ITEM.test(each) || /^( |$)/.test(each)),
        depth,
      );
    } else if (line.includes('|') && /^[ |:-]+$/.test(next) && next.includes('-')) {
      html += tableOf(take((each) => each.includes('|')));
    } else if (/^(=+|-+)$/.test(next.trim())) {
      html += `<h2>${inline(line)}</h2>`;
      at += 2;
    } else {
      const text = inline(take((each) => each.trim() !== '' && !startsBlock(each)).join('\n'));
      html += /^ *<(?!a |code|strong|em|b>|i>|img|span)/.test(line) ? text : `<p>${text}</p>`;
    }
  }
  return html;
}

export const htmlOf = (markdown: string) => blocks(markdown.replaceAll('\t', '    ').split(/\r?\n/), 0);
