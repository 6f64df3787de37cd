// S3 does not reveal which user or client started a multipart upload. This browser therefore remembers
// the IDs of its unfinished uploads, and resumes no others. An ID is not a secret.

const item = 'ostraka-uploads'
const maxUploads = 1000

let unsaved: string[] = [] // used if the browser blocks localStorage

function load(): string[] {
  try {
    return localStorage.getItem(item)?.split(' ') ?? unsaved
  } catch {
    return unsaved
  }
}

function save(ids: string[]) {
  try {
    if (ids.length > 0) localStorage.setItem(item, ids.join(' '))
    else localStorage.removeItem(item)
  } catch {
    unsaved = ids
  }
}

const othersThan = (id: string) => load().filter((other) => other !== id)

export const isOwnUpload = (id: string) => load().includes(id)

export const rememberUpload = (id: string) => save([...othersThan(id), id].slice(-maxUploads))

export const forgetUpload = (id: string) => save(othersThan(id))
