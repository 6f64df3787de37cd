const uploads = (n: number, shown: string) => `${shown} ${n === 1 ? 'upload' : 'uploads'}`

export default {
  title: 'Uploads',
  running: (done: number, all: number) => `Uploading: ${done} of ${all} complete`,
  needAttention: (n: number) => (n === 1 ? '1 upload needs attention' : `${n} uploads need attention`),
  done: (n: number) => (n === 1 ? 'Upload complete' : `${n} files uploaded`),
  of: (sent: string, size: string) => `${sent} of ${size}`,
  pace: (pace: string, left: string) => `${pace}/s, ${left} remaining`,
  fold: 'Hide details',
  unfold: 'Show details',
  offline: 'Connection lost. The upload will resume automatically.',
  questions: {
    exists: {
      why: 'An object with this name already exists. Unless versioning is enabled, replacing it is permanent.',
      many: (n: number) => `${n} objects already exist`,
      accept: 'Replace',
      acceptAll: 'Replace all',
    },
    unchecked: {
      why:
        'Your permissions do not let the console check for previous versions. If versioning is suspended, the upload permanently destroys ' +
        'a previous version “null” with this name, which was written without versioning.',
      many: (n: number) => `${n} uploads may destroy previous versions`,
      accept: 'Upload anyway',
      acceptAll: 'Upload all anyway',
    },
  },
  unconfirmed: 'An interrupted attempt may have stored the file. Refresh the folder to check.',
  replacedMeanwhile: 'The object has been replaced since you were asked. Unless versioning is enabled, replacing it again is permanent.',
  deletedMeanwhile: 'Another client has deleted the existing object. Retry to upload the file as a new object.',
  outdatedParts: 'The object was changed or deleted after this upload started, so the uploaded parts cannot be used. Retry to upload the file again.',
  canceledLate: (key: string) => `The upload of ${key} was canceled after its data was sent`,
  mayBeStored: 'The object may have been stored. Refresh the folder to check.',
  wouldDestroy: 'Versioning is suspended, so the upload would destroy a previous version. Enable versioning, or delete the version “null” first.',
  skip: 'Skip',
  skipAll: 'Skip all',
  isDone: 'Uploaded',
  retry: (name: string) => `Retry uploading ${name}`,
  cancel: (name: string) => `Cancel uploading ${name}`,
  progress: (name: string) => `Upload progress for ${name}`,
  more: (n: number) => `and ${n} more`,
  abortFailed: (key: string) => `The upload of ${key} has stopped, but its parts may remain under the bucket’s incomplete uploads.`,
  incomplete: {
    title: 'Incomplete uploads',
    help:
      'These multipart uploads are in progress or were interrupted. Their parts count toward the quota until the upload is completed ' +
      'or aborted. A lifecycle rule can abort old uploads automatically.',
    none: 'No incomplete uploads',
    uploads,
    moreFollow: (n: string) => `${n} uploads loaded. Scroll to load more.`,
    key: 'Object',
    size: 'Size',
    started: 'Started',
    sizeAndAge: 'Size and age',
    unknownSize: 'Unknown',
    abort: 'Abort',
    abortOne: (key: string) => `Abort the upload of ${key}`,
    abortMany: (n: string) => `Abort ${n} uploads?`,
    abortEffect: 'Aborting permanently deletes the uploaded parts. If a client is still uploading, its upload fails.',
    ended: 'The upload was already completed or aborted.',
    aborted: (n: number, shown: string) => `Aborted ${uploads(n, shown)}`,
  },
}
