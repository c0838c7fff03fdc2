// The context that the tabs of a topic share.

import type { TopicDescription } from '../../../client/index.ts'
import type { ViewContext } from '../view.ts'

export interface TopicContext extends ViewContext {
  readonly topic: string
  /** Calls `listener` with each new description of the topic. */
  readonly watch: (listener: (description: TopicDescription) => void) => void
}
