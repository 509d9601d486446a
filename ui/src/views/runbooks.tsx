// The runbooks of the standard alerts, and the pages on operation that they refer to.

import { type ComponentChild, h } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { request } from '../api';
import { Empty, ErrorMessage, Placeholder } from '../components';
import { htmlOf } from '../dashboard/panels/markdown';
import { type Markup, markupOf, textOf } from '../dashboard/panels/markup';
import { useRequest } from '../query';
import { urlOf, useUrlState } from '../url_state';

const INDEX = 'README';

type Pages = Map<string, string>;

/** In the node's file, each page begins with a form feed and a line with its name. */
async function loadPages(signal: AbortSignal): Promise<Pages> {
  const joined = await (await request('./runbooks.txt', { signal })).text();
  const pages: Pages = new Map();
  for (const page of joined.split('\f').slice(1)) {
    const endOfName = page.indexOf('\n');
    pages.set(page.slice(0, endOfName), page.slice(endOfName + 1));
  }
  return pages;
}

/** Converts a heading to the `#anchor` by which the manual links to it. */
const anchorOf = (heading: string) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');

interface LinkProps {
  href: string;
  pages: Pages;
  page: string;
  children: ComponentChild;
}

function Link({ href, pages, page, children }: LinkProps) {
  if (/^https?:/.test(href))
    return (
      <a href={href} target="_blank" rel="noreferrer">
        {children}
      </a>
    );
  const [path = '', section] = href.split('#');
  const target = path ? /^(?:\.\.\/|runbooks\/)?([\w-]+)\.md$/.exec(path)?.[1] : page;
  if (target && pages.has(target))
    return <a href={urlOf('runbooks', { page: target, section })}>{children}</a>;
  // The node serves no other pages of the manual, so a link to one is shown as text with its path.
  return (
    <>
      {children} <span class="faint">({path.replaceAll('../', '')})</span>
    </>
  );
}

function rendered(node: Markup, pages: Pages, page: string): ComponentChild {
  if (typeof node === 'string') return node;
  const { tag, href = '' } = node;
  const children = node.children.map((child) => rendered(child, pages, page));
  if (tag === 'a') return <Link {...{ href, pages, page }}>{children}</Link>;
  if (/^h\d$/.test(tag)) return h(tag, { id: anchorOf(textOf(node)) }, children);
  // Code blocks and tables can scroll, so they must be focusable by keyboard.
  return h(tag, tag === 'pre' || tag === 'table' ? { tabIndex: 0 } : null, children);
}

export default function Runbooks() {
  const { params } = useUrlState();
  const page = params.get('page') ?? INDEX;
  const section = params.get('section');
  const { data: pages, error } = useRequest('runbooks', loadPages);
  const text = pages?.get(page);
  useLayoutEffect(() => {
    const heading = section ? document.getElementById(section) : null;
    if (heading) heading.scrollIntoView();
    else scrollTo(0, 0);
  }, [text, section]);
  if (error) return <ErrorMessage error={error} />;
  if (!pages) return <Placeholder height={320} />;
  const back = <a href={urlOf('runbooks')}>← All runbooks</a>;
  if (text === undefined)
    return (
      <Empty>
        <h1>This version has no such runbook</h1>
        <p>{back}</p>
      </Empty>
    );
  return (
    <article class="runbook">
      {page !== INDEX && <p>{back}</p>}
      {markupOf(htmlOf(text)).map((node) => rendered(node, pages, page))}
    </article>
  );
}
