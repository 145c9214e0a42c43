// The code under test in the project of the demo.
import { readFileSync } from 'node:fs';
import { parse } from 'smol-toml';

const { part_size: size } = parse(readFileSync('settings.toml', 'utf8'));

function isPrime(n) {
  for (let divisor = 2; divisor * divisor <= n; divisor++) if (n % divisor === 0) return false;
  return true;
}

/** The even numbers of this part that are no sum of two primes. */
export function exceptionsIn(part) {
  const exceptions = [];
  for (let even = 4 + part * size; even < 4 + (part + 1) * size; even += 2) {
    let small = 2;
    while (small <= even / 2 && !(isPrime(small) && isPrime(even - small))) small++;
    if (small > even / 2) exceptions.push(even);
  }
  return exceptions;
}
