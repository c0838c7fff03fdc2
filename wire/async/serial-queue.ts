// Runs asynchronous tasks one at a time, in the order of submission.

export class SerialQueue {
  private last: Promise<unknown> = Promise.resolve()

  /** Starts `task` once all earlier tasks have settled. Only its caller gets its error; later tasks still run. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const done = this.last.then(task)
    this.last = done.catch(() => {})
    return done
  }

  /** Resolves once the tasks that were submitted so far have settled. Never rejects. */
  settled(): Promise<unknown> {
    return this.last
  }
}
