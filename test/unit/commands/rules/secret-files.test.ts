import { expect, test } from 'vitest';
import {
  classifySecret,
  secretInFile,
} from '../../../../src/commands/rules/secrets/secret-files.ts';

const secrecyOfUnignored = (path: string) => classifySecret(path, false);

test.each([
  '.env',
  '.env.local',
  '.env.production',
  'deep/.ENV',
  '.envrc',
  'prod.env',
  'server.key',
  'a.p12',
  'a.pfx',
  'app.keystore',
  'id_rsa',
  'id_ed25519',
  'id_ecdsa_sk',
  'id_rsa.old',
  '.netrc',
  '.pypirc',
  '.git-credentials',
  'credentials.json',
  'aws-credentials.json',
  'service-account.json',
  'client_secret_123.json',
  'my-service_account-prod.json',
  'secrets.yaml',
  'home/.aws/credentials',
  'terraform.tfvars',
])('%s is a secret', (path) => {
  expect(secrecyOfUnignored(path)).toBe('secret');
});

test.each([
  '.env.example',
  '.env.sample',
  '.env.template',
  '.env.dist',
  '.env.test.example',
  'id_rsa.pub',
  'id_ed25519.pub',
  'id_ed25519_work.pub',
  'id_rsa-cert.pub',
  'environment.ts',
  'env',
  'monkey.py',
  'keys.json',
  'credentials.ts',
  'credentials.example.json',
  'public.crt',
  'secret.go',
  'package.json',
  'id_card.png',
])('%s is no secret', (path) => {
  expect(secrecyOfUnignored(path)).toBe('plain');
});

test.each(['.npmrc', 'certs/server.pem'])(
  'only its content tells whether %s is a secret',
  (path) => {
    expect(secrecyOfUnignored(path)).toBe('content');
  },
);

test.each([
  { text: '//r.example/:_authToken=abc', isSecret: true },
  { text: '//r.example/:_authToken=${NPM_TOKEN}', isSecret: false },
  { text: '_password = "abc"', isSecret: true },
  { text: 'npmAuthToken: abc', isSecret: true },
  { text: 'registry=https://user:pw@r.example/', isSecret: true },
  { text: 'registry=https://r.example/\nsave-exact=true', isSecret: false },
  { text: 'always-auth=true', isSecret: false },
])('whether an .npmrc with $text is a secret is $isSecret', ({ text, isSecret }) => {
  expect(secretInFile('.npmrc', text) !== null).toBe(isSecret);
});

test.each([
  { path: 'a.pem', text: '-----BEGIN CERTIFICATE-----\nMII', isSecret: false },
  // What does not say what it is may be a key.
  { path: 'certs/Server.PEM', text: 'MIIEvQIBADANBg', isSecret: true },
  { path: 'a.pem', text: '\n', isSecret: false },
  { path: 'a.pem', text: '-----BEGIN RSA PRIVATE KEY-----\nMII', isSecret: true },
  { path: 'a.pem', text: '-----BEGIN PRIVATE KEY-----\nMII', isSecret: true },
])('whether $path with $text is a secret is $isSecret', ({ path, text, isSecret }) => {
  expect(secretInFile(path, text) !== null).toBe(isSecret);
});

test.each([
  { path: 'test/fixtures/server.key', isIgnored: false, secrecy: 'plain' },
  { path: 'test/fixtures/server.key', isIgnored: true, secrecy: 'secret' },
  { path: 'tests/.env', isIgnored: false, secrecy: 'secret' },
])('among test data, $path is $secrecy (ignored: $isIgnored)', ({ path, isIgnored, secrecy }) => {
  expect(classifySecret(path, isIgnored)).toBe(secrecy);
});
