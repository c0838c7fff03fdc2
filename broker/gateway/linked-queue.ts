// A FIFO queue whose items hold the links. A `Set` allocates whenever it becomes empty, which with one subscriber for
// each connection made a push a fifth slower.

/** An item is in at most one queue at a time. */
export interface Linked<T extends Linked<T>> {
  queue: LinkedQueue<T> | undefined
  before: T | undefined
  after: T | undefined
}

export class LinkedQueue<T extends Linked<T>> {
  first: T | undefined = undefined
  size = 0
  private last: T | undefined = undefined

  /** Appends an item, and takes it out of the queue that it was in. */
  push(item: T): void {
    item.queue?.delete(item)
    item.queue = this
    item.before = this.last
    if (this.last === undefined) this.first = item
    else this.last.after = item
    this.last = item
    this.size++
  }

  /** The item MUST be in this queue. */
  delete(item: T): void {
    const { after, before } = item
    if (before === undefined) this.first = after
    else before.after = after
    if (after === undefined) this.last = before
    else after.before = before
    item.queue = item.before = item.after = undefined
    this.size--
  }
}
