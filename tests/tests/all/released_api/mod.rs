//! Pins the public API of version 0.1.0: these modules compile only while every released path
//! resolves. Add the paths of each new release, and never remove one.

#![allow(unused_imports, reason = "resolving each import is the test")]

mod check;
mod engine;
mod explore;
mod front_ends;
mod methods;
mod protocols;
