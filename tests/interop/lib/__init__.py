"""Servers, clients and test data that are shared by several subjects of tests/interop, or with benchmarks."""
