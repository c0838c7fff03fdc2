// Writes all that dist/ has besides the compiler's output. `npm run build` runs it after `tsc`.

await import('./bundle.mjs')
await import('./bundle-socket.mjs')
await import('./bundle-commonjs.mjs')
await import('./bundle-chunks.mjs')
// The console is a browser app, so it imports those chunks.
await import('./bundle-console.mjs')
await import('./commit.mjs')
