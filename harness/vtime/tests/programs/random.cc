// Prints two numbers of `std::random_device`, which takes them from the processor if it can.
#include <cstdio>
#include <random>

int main() {
    std::random_device device;
    unsigned first = device();
    std::printf("%u %u\n", first, device());
}
