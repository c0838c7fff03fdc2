'use client'

import { useClient, useRecords, useStatus, useStream } from 'logloom/react'
import { useEffect } from 'react'
import { exercise } from '../lib/exercise'

export function Hooks({ user }) {
  const client = useClient()
  const { records } = useRecords('app.chat', { last: 1 })
  const reply = useStream(`replies/${user}/page`)
  useEffect(() => {
    globalThis.exercise = exercise
  }, [])
  const send = () => void client.producer().send('app.chat', { key: user, value: `from ${user}` })
  return (
    <>
      <p id="status">{useStatus().type}</p>
      <p id="chat">{records[0]?.value}</p>
      <p id="reply">{`${reply.text} (${reply.state})`}</p>
      <button onClick={send}>Send</button>
    </>
  )
}
