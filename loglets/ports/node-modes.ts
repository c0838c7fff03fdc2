// The modes of new files and directories that hold data. Other users get no access, and the umask decides the group's.

export const fileMode = 0o660
export const directoryMode = 0o770
