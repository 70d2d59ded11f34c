// Web worker that computes SHA-512 or SHA-256 (FIPS 180-4) of a file, and hash chains. Each 64-bit word is a pair of 32-bit
// integers, because BigInt is slow.

/**
 * The first 64 fractional bits of the square or cube roots of the first primes (FIPS 180-4, 4.2.3 and 5.3.5).
 * @param {number} count
 * @param {bigint} degree
 */
const constants = (count, degree) => {
  const halves = new Int32Array(2 * count);
  for (let found = 0, number = 2n; found < count; number++) {
    let isPrime = true;
    for (let divisor = 2n; divisor * divisor <= number; divisor++) isPrime &&= number % divisor !== 0n;
    if (!isPrime) continue;
    let low = 0n, high = 1n << 72n;
    while (high - low > 1n) {
      const middle = (low + high) >> 1n;
      if (middle ** degree <= number << (64n * degree)) low = middle;
      else high = middle;
    }
    halves[2 * found] = Number(BigInt.asIntN(32, low >> 32n));
    halves[2 * found + 1] = Number(BigInt.asIntN(32, low));
    found++;
  }
  return halves;
};
const iv = constants(8, 2n), k = constants(80, 3n), w = new Int32Array(160);

/** Compresses the message block in w[0..31] into the state. @param {Int32Array} state */
const compress512 = state => {
  for (let i = 32; i < 160; i += 2) {
    const ah = w[i - 30], al = w[i - 29], bh = w[i - 4], bl = w[i - 3];
    const sh = (ah >>> 1 | al << 31) ^ (ah >>> 8 | al << 24) ^ ah >>> 7;
    const sl = (al >>> 1 | ah << 31) ^ (al >>> 8 | ah << 24) ^ (al >>> 7 | ah << 25);
    const th = (bh >>> 19 | bl << 13) ^ (bl >>> 29 | bh << 3) ^ bh >>> 6;
    const tl = (bl >>> 19 | bh << 13) ^ (bh >>> 29 | bl << 3) ^ (bl >>> 6 | bh << 26);
    const low = (sl >>> 0) + (tl >>> 0) + (w[i - 13] >>> 0) + (w[i - 31] >>> 0);
    w[i] = sh + th + w[i - 14] + w[i - 32] + (low / 4294967296 | 0);
    w[i + 1] = low;
  }
  let [ah, al, bh, bl, ch, cl, dh, dl, eh, el, fh, fl, gh, gl, hh, hl] = state;
  for (let i = 0; i < 160; i += 2) {
    const sh = (eh >>> 14 | el << 18) ^ (eh >>> 18 | el << 14) ^ (el >>> 9 | eh << 23);
    const sl = (el >>> 14 | eh << 18) ^ (el >>> 18 | eh << 14) ^ (eh >>> 9 | el << 23);
    const low = (hl >>> 0) + (sl >>> 0) + ((el & fl ^ ~el & gl) >>> 0) + (k[i + 1] >>> 0) + (w[i + 1] >>> 0);
    const high = hh + sh + (eh & fh ^ ~eh & gh) + k[i] + w[i] + (low / 4294967296 | 0) | 0;
    const th = (ah >>> 28 | al << 4) ^ (al >>> 2 | ah << 30) ^ (al >>> 7 | ah << 25);
    const tl = (al >>> 28 | ah << 4) ^ (ah >>> 2 | al << 30) ^ (ah >>> 7 | al << 25);
    const sum = (low >>> 0) + (tl >>> 0) + ((al & bl ^ al & cl ^ bl & cl) >>> 0), next = (dl >>> 0) + (low >>> 0);
    const top = high + th + (ah & bh ^ ah & ch ^ bh & ch) + (sum / 4294967296 | 0) | 0;
    hh = gh; hl = gl; gh = fh; gl = fl; fh = eh; fl = el;
    eh = dh + high + (next / 4294967296 | 0) | 0; el = next | 0;
    dh = ch; dl = cl; ch = bh; cl = bl; bh = ah; bl = al; ah = top; al = sum | 0;
  }
  const added = [ah, al, bh, bl, ch, cl, dh, dl, eh, el, fh, fl, gh, gl, hh, hl];
  for (let i = 0; i < 16; i += 2) {
    const low = (state[i + 1] >>> 0) + (added[i + 1] >>> 0);
    state[i] += added[i] + (low / 4294967296 | 0);
    state[i + 1] = low;
  }
};

/**
 * Compresses the message block in w[0..15] into the state. SHA-256's constants are the high halves of SHA-512's.
 * @param {Int32Array} state
 */
const compress256 = state => {
  for (let i = 16; i < 64; i++) {
    const x = w[i - 15], y = w[i - 2];
    const s = (x >>> 7 | x << 25) ^ (x >>> 18 | x << 14) ^ x >>> 3, t = (y >>> 17 | y << 15) ^ (y >>> 19 | y << 13) ^ y >>> 10;
    w[i] = s + t + w[i - 7] + w[i - 16];
  }
  let a = state[0], b = state[1], c = state[2], d = state[3], e = state[4], f = state[5], g = state[6], h = state[7];
  for (let i = 0; i < 64; i++) {
    const s = (e >>> 6 | e << 26) ^ (e >>> 11 | e << 21) ^ (e >>> 25 | e << 7);
    const t = (a >>> 2 | a << 30) ^ (a >>> 13 | a << 19) ^ (a >>> 22 | a << 10);
    const sum = h + s + (e & f ^ ~e & g) + k[2 * i] + w[i] | 0, top = sum + t + (a & b ^ a & c ^ b & c) | 0;
    h = g; g = f; f = e; e = d + sum | 0; d = c; c = b; b = a; a = top;
  }
  state[0] += a; state[1] += b; state[2] += c; state[3] += d; state[4] += e; state[5] += f; state[6] += g; state[7] += h;
};

/** @typedef {{ initial: Int32Array, compress: (state: Int32Array) => void }} HashFunction a block is twice a digest */

/** @type {Record<string, HashFunction>} */
const functions = {
  sha512: { initial: iv, compress: compress512 },
  sha256: { initial: iv.filter((_, i) => i % 2 === 0), compress: compress256 },
};

/** One iteration, in place: replaces the digest with its hash. @param {HashFunction} hashFunction @param {Int32Array} digest */
const step = ({ initial, compress }, digest) => {
  const words = initial.length;
  w.fill(0, words, 2 * words - 1);
  w.set(digest);
  w[words] = -2147483648; // the padding's leading 1 bit
  w[2 * words - 1] = 32 * words; // message length in bits
  digest.set(initial);
  compress(digest);
};

/** @param {HashFunction} hashFunction @param {Blob} data */
const hashFile = async ({ initial, compress }, data) => {
  const size = 8 * initial.length;
  const digest = new Int32Array(initial), block = new Uint8Array(size), view = new DataView(block.buffer);
  let filled = 0;
  const finish = () => {
    for (let i = 0; i < size / 4; i++) w[i] = view.getInt32(4 * i);
    compress(digest);
    block.fill(0);
    filled = 0;
  };
  const reader = data.stream().getReader();
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    for (let offset = 0; offset < read.value.length;) {
      const chunk = read.value.subarray(offset, offset + size - filled);
      block.set(chunk, filled);
      filled += chunk.length;
      offset += chunk.length;
      if (filled === size) finish();
    }
  }
  block[filled] = 128;
  if (filled >= size - size / 8) finish(); // the length field takes an eighth of a block
  view.setBigUint64(size - 8, 8n * BigInt(data.size));
  finish();
  return digest;
};

// A task either hashes a file or advances a chain by `steps` iterations.
addEventListener("message", async ({ data: { hash, file, digest, steps } }) => {
  if (!(hash in functions)) {
    postMessage({ isUnknown: true });
    return;
  }
  if (file) {
    try {
      postMessage({ digest: await hashFile(functions[hash], file) });
    } catch (error) {
      postMessage({ failure: String(error) });
    }
    return;
  }
  for (let left = steps; left > 0;) {
    const chunk = Math.min(left, 50000);
    for (let i = 0; i < chunk; i++) step(functions[hash], digest);
    left -= chunk;
    postMessage({ done: chunk });
  }
  postMessage({ digest });
});
