// The names that the backend and the page share.

/** A user name has no `/`, which ends a prefix grant, and no `@`, which starts the backend's record key. */
export const userPattern = '[a-z][a-z0-9]{0,19}'
export const assistantKey = '@assistant'

/** Rows `USER/ROOM`, with the room's title as the value. */
export const membersTable = 'chat.members'
/** Leased rows `ROOM/USER`. */
export const presenceTable = 'chat.presence'

export const roomTopic = room => `chat.room.${room}`
