// Replaces `lru-cache` in the bundle. The editor's completion imports it only for a client that the web UI doesn't use.

export class LRUCache extends Map {}
