// The worker thread that extends trees.

import { parentPort } from 'node:worker_threads'
import { extendTree, type HashRequest } from './extend-tree.ts'

parentPort?.on('message', (request: HashRequest) =>
  parentPort?.postMessage(extendTree(request), []),
)
