// Lists every bundled package with its licence, and fails the build if a licence is not allowed.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Plugin } from 'vite';

/** The licences from `deny.toml` that occur among the bundled packages. */
const ALLOWED = ['Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'];

interface Package {
  name: string;
  version: string;
  license: string;
}

/** The folder of the package that a module belongs to. */
function folderOf(module: string): string | undefined {
  return /^\0?(.*\/node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(module)?.[1];
}

function entry(folder: string): string {
  const about = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Package;
  if (!ALLOWED.includes(about.license)) {
    throw new Error(
      `${about.name} has the licence ${about.license}, which isn't among ${ALLOWED.join(', ')}`,
    );
  }
  const file = readdirSync(folder).find((name) => /^(licen[cs]e|copying)/i.test(name));
  const text = file ? readFileSync(join(folder, file), 'utf8').trim() : `Licence: ${about.license}`;
  const notice = join(folder, 'NOTICE');
  const parts = [`${about.name} ${about.version} (${about.license})`, text];
  if (existsSync(notice)) parts.push(readFileSync(notice, 'utf8').trim());
  return parts.join('\n\n');
}

/** `withData` names packages that contribute data to the bundle but no module. */
export function licences(withData: string[]): Plugin {
  const folders = new Set(withData.map((name) => join(import.meta.dirname, 'node_modules', name)));
  const collect = (modules: Iterable<string>) => {
    for (const module of modules) {
      const folder = folderOf(module);
      if (folder) folders.add(folder);
    }
  };
  return {
    name: 'licences',
    generateBundle(_options, bundle) {
      for (const part of Object.values(bundle)) {
        if (part.type === 'chunk') collect(part.moduleIds);
      }
      // Style sheets don't appear among the modules of any chunk, so they are collected separately.
      collect(Array.from(this.getModuleIds()).filter((module) => module.includes('.css')));
      const entries = Array.from(folders, entry).sort();
      const head = 'The web UI of Quorate contains these packages.';
      const source = `${[head, ...entries].join(`\n\n${'-'.repeat(80)}\n\n`)}\n`;
      this.emitFile({ type: 'asset', fileName: 'licences.txt', source });
    },
  };
}
