// Checks that the rows of `src/routes.ts` match the files in `src/views`, and lists the views' paths for the node.

import { readdirSync } from 'node:fs';
import type { Plugin } from 'vite';
import { pathOf, VIEWS } from './src/routes.ts';

function problems(): string[] {
  const names = readdirSync(new URL('./src/views', import.meta.url));
  const files = names.filter((name) => name.endsWith('.tsx'));
  const expected = VIEWS.map((view) => `${view}.tsx`);
  return [
    ...expected
      .filter((file) => !files.includes(file))
      .map((file) => `src/routes.ts has a row for src/views/${file}, which doesn't exist`),
    ...files
      .filter((file) => !expected.includes(file))
      .map((file) => `src/views/${file} has no row in src/routes.ts; parts of a view belong in its folder`),
  ];
}

/** Emits `views.txt`, from which the node takes the paths at which it serves `index.html`. */
export function views(): Plugin {
  return {
    name: 'views',
    buildStart() {
      const found = problems();
      if (found.length > 0) this.error(found.join('\n'));
    },
    generateBundle() {
      // The node handles `/` separately, because it also serves scripts there.
      const paths = VIEWS.map(pathOf).filter((path) => path !== '');
      this.emitFile({
        type: 'asset',
        fileName: 'views.txt',
        source: paths.map((path) => `/${path}\n`).join(''),
      });
    },
  };
}
