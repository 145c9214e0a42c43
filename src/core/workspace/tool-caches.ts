import { nameOf } from '../../wire/tree-path.ts';

/** Caches that tools make again when they are missing. Ignored ones are not sent unless an option names them. */
const CACHES: ReadonlySet<string> = new Set([
  '__pycache__',
  '.cache',
  '.eslintcache',
  '.gradle',
  '.mypy_cache',
  '.nox',
  '.parcel-cache',
  '.pytest_cache',
  '.ruff_cache',
  '.tox',
  '.turbo',
  '.vite',
  'install-state.gz',
  '.DS_Store',
]);

export const isCacheName = (path: string): boolean => path.endsWith('.pyc') || CACHES.has(nameOf(path));

/** Whether the path, or a folder above it, is a tool's cache. */
export const isToolCache = (path: string): boolean => path.split('/').some(isCacheName);

export const CACHE_PATTERNS: readonly string[] = [...CACHES, '*.pyc'];
