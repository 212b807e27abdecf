// The version of the package, which is part of the default metadata of leases.

export const version = "0.14.0";
