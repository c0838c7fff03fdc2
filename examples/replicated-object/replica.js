// State machine replication over a topic: every replica applies the same commands in the same order.

/** One replica of an object. Await each call before making the next. */
export class Replica {
  #client
  #producer
  #checkpoints
  #name
  #reduce
  #state
  /** The offset of the next command to apply. */
  offset

  /**
   * Starts from the latest checkpoint, or from `initial`.
   * @param reduce `(state, command) => state`; it must be deterministic and must not throw
   */
  static async open(client, name, initial, reduce) {
    const admin = client.admin()
    // One partition orders all commands, and a replica without a checkpoint needs every one of them.
    const config = { 'retention.ms': '-1' }
    await admin.createTopic(name, { partitions: 1, config, ifNotExists: true })
    await admin.createTable('checkpoints', { ifNotExists: true })
    const checkpoints = client.table('checkpoints', { as: 'json' })
    const start = (await checkpoints.get(name))?.value ?? { state: initial, offset: 0 }
    return new Replica(client, checkpoints, name, reduce, start)
  }

  constructor(client, checkpoints, name, reduce, { state, offset }) {
    this.#client = client
    this.#producer = client.producer({ lingerMs: 0 })
    this.#checkpoints = checkpoints
    this.#name = name
    this.#reduce = reduce
    this.#state = state
    this.offset = offset
  }

  /** Appends a command. It takes effect at its position in the topic. */
  async submit(command) {
    await this.#producer.send(this.#name, { value: command })
  }

  /** A linearizable read: first applies every command that any replica has submitted so far. */
  async read() {
    const options = { from: this.offset, until: 'end', as: 'json' }
    for await (const { value, offset } of this.#client.read(this.#name, options)) {
      this.#state = this.#reduce(this.#state, value)
      this.offset = offset + 1
    }
    return this.#state
  }

  /** Saves the state and its offset in one row, unless another replica has saved a later state. */
  async checkpoint() {
    const own = { state: this.#state, offset: this.offset }
    await this.#checkpoints.update(this.#name, saved =>
      saved !== undefined && saved.offset >= own.offset ? undefined : own,
    )
  }
}
