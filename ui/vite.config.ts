import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vite';
import { ATLAS_PACKAGES, atlas } from './atlas.ts';
import { licences } from './licences.ts';

/** The node that `npm run dev` passes requests on to. */
const node = process.env['QUORATE_NODE'] ?? 'http://127.0.0.1:7400';

// Fixed names, without hashes: the node has these files built in, and answers with ETags.
const names = { entryFileNames: '[name].js', chunkFileNames: '[name].js', assetFileNames: '[name][extname]' };

export default defineConfig({
  base: './',
  plugins: [atlas(), licences(ATLAS_PACKAGES)],
  resolve: { alias: { 'lru-cache': fileURLToPath(new URL('./src/uncached.ts', import.meta.url)) } },
  build: {
    target: 'es2022',
    modulePreload: false,
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    reportCompressedSize: false,
    rolldownOptions: { input: { app: 'index.html' }, output: names },
  },
  worker: { format: 'es', rolldownOptions: { output: { ...names, entryFileNames: 'worker.js' } } },
  server: { proxy: { '/api': node, '/-/': node, '/alertmanager': node } },
});
