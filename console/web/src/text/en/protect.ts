export default {
  action: 'Protect against ransomware',
  title: (bucket: string) => `Protect ${bucket} against ransomware`,
  why: 'An undo window keeps the bucket’s recent history, even if an attacker has the root keys. You can then restore the bucket to a time before the attack.',
  checking: 'Checking the bucket and its backups.',
  blocked: 'The bucket cannot be protected yet',
  importing: 'The bucket is being imported, and an undo window can keep the import from finishing. Finish the import first.',
  newHistory: 'The bucket’s old versions or lifecycle rules have changed since the check. Review the warnings and the steps above, then try again.',
  days: 'Days of history',
  daysWhy: 'Choose more than you need to notice an attack.',
  daysRange: (min: number) => `Enter ${min} to 3,650 days.`,
  cleanUp: 'Delete old versions after the window',
  cleanUpWhy: (length: string) =>
    `A lifecycle rule permanently deletes each version ${length} after it was overwritten or deleted, ` +
    'and then the delete markers that hide nothing. It never deletes current objects.',
  hasHistory: 'The bucket has old versions. The rule would delete that history too, once the window has passed.',
  mayHaveHistory: 'The bucket may have old versions. The rule would delete that history too, once the window has passed.',
  hasRule: 'The bucket already has a lifecycle rule for old versions. The new rule can delete them earlier.',
  stepsTitle: 'Steps',
  steps: {
    versioning: 'Enable versioning.',
    mirror: (destinations: string[]) =>
      `Enable versioning, and replace the backup rule for ${destinations.join(' and ')} with a versioned one. ` +
      'All objects are copied again, which can double the backup’s size. Applications may have to retry their writes for a few seconds.',
    lock: 'Enable Object Lock, without a default retention. You can never disable it or versioning again.',
    window: (length: string) => `Set a strict undo window of ${length}. Shortening it takes ${length}, unless you do it on a server.`,
    cleanUp: (converted: string[]) =>
      converted.length === 0
        ? 'Add the lifecycle rule.'
        : `Add the lifecycle rule, and convert the top-level prefix of these rules to a filter with the same effect: ${converted.join(', ')}.`,
  },
  serverOnlyTitle: 'Some commands will work only on a server',
  serverOnly:
    'For the whole deployment, this applies to `ostraka admin backup`, `restore`, `recover`, `keys export`, `keys import`, ' +
    '`cluster rotate`, `node readmit`, and the commands that force a drive operation or accept a loss. ' +
    'Bucket backups and automatic backups continue.',
  confirm: 'Protect bucket',
  interrupted: 'Not all steps were completed',
  unconfirmed: 'Some steps may be incomplete',
  isProtected: (bucket: string, length: string) => `${bucket} is protected by a strict undo window of ${length}.`,
}
