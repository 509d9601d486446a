// Stands for `lru-cache`, which the editor's completion brings along for a client that isn't used here.

export class LRUCache extends Map {}
