//! Tests of the simulator with small programs.

mod acknowledgement;
mod clock;
mod disk;
mod foreign_task;
mod hold;
mod leftover;
mod linux;
mod logs;
mod luck;
mod network;
mod own_task;
mod power;
mod process;
mod rebind;
mod record;
mod refused_call;
mod support;
mod udp;
