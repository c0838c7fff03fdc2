// The applications of this broker (architecture.md 5.6). Each is one folder here and one line in this list.

import type { Application } from '../gateway/application.ts'

export const applications: readonly Application[] = [
  // One per line.
]
