// How long tests wait for a condition. It says nothing about performance: it only ends tests that hang, and is much
// longer than the slowest machine needs.

export const patienceMs = 150_000;
