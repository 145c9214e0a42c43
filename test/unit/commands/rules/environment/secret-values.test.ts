import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import {
  hasUrlWithPassword,
  isOpenLocalUrl,
} from '../../../../../src/commands/rules/environment/secret-values.ts';

const drawn = (value: string): string => value.replace('DRAWN', randomBytes(6).toString('hex'));

test.each([
  'postgres://app:DRAWN@db/app',
  'redis://:DRAWN@cache:6379',
  'smtp://me@example.org:DRAWN@mail.example.org',
  'amqp://app:a@DRAWN#@[fd00::7]:5672',
  'https://me:DRAWN@localhost.example.org',
  'https://example.org/simple https://me:DRAWN@example.org/simple',
  'http://localhost:3000,https://me:DRAWN@example.org,direct',
  'jdbc:postgresql://db/app?user=app&password=DRAWN',
])('%s has a password for another host', (value) => {
  expect(hasUrlWithPassword(drawn(value))).toBe(true);
});

test.each([
  'postgres://postgres:postgres@db/app',
  'jdbc:postgresql://db/app?user=app&password=app',
  'postgres://app:DRAWN@localhost:5432/app',
  'postgres://app:DRAWN@127.0.0.1/app',
  'postgres://app:DRAWN@[::1]:5432/app',
  'postgres://app@db:5432/app?sslmode=require',
  'https://example.org:4873/@shop/cart',
  'git+ssh://git@example.org:shop/cart@v1',
])('%s has no password for another host', (value) => {
  expect(hasUrlWithPassword(drawn(value))).toBe(false);
});

test.each([
  'http://localhost:3000',
  'postgres://app@127.0.0.1/app',
  'jdbc:postgresql://[::1]:5432/app',
  'http://localhost:3000, http://shop.localhost:5173',
])('%s is a URL of localhost without a password', (value) => {
  expect(isOpenLocalUrl(value)).toBe(true);
});

test.each([
  'postgres://app:app@localhost/app',
  'http://localhost:8888/?token=DRAWN',
  'http://localhost.example.org',
  'http://localhost:3000,https://example.org',
  'http://localhost:3000 DRAWN',
  'DRAWN',
])('%s is more than a URL of localhost without a password', (value) => {
  expect(isOpenLocalUrl(drawn(value))).toBe(false);
});
