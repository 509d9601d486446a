// Imports the sources through Vite. Node.js only strips types, and the sources need more: they import files without
// extensions, and use JSX and parameter properties.

import { fileURLToPath } from 'node:url';
import { createRunnableDevEnvironment, resolveConfig } from 'vite';

// One environment serves all imports of a test file, so that each module is translated once.
const config = await resolveConfig({ configFile: false, envDir: false }, 'serve');
const environment = createRunnableDevEnvironment('ssr', config, {
  hot: false,
  runnerOptions: { hmr: false },
});
await environment.init();

/** Returns a function that imports the modules of a folder in `src`. */
export const loaderOf = (folder) => (name) =>
  environment.runner.import(fileURLToPath(new URL(`../src/${folder}/${name}.ts`, import.meta.url)));
