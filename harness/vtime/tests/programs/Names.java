void main() throws Exception {
    for (String name : new String[] {"many", "alias.other", "late"}) {
        try {
            IO.println(InetAddress.getAllByName(name).length);
        } catch (UnknownHostException error) {
            IO.println("unknown");
        }
    }
    ServerSocketChannel.open().bind(new InetSocketAddress(80));
    new Socket(NetworkInterface.getByName("eth0").getInetAddresses().nextElement(), 80).close();
    Thread.sleep(60_000);
    Socket socket = new Socket("late", 8080);
    IO.println(new BufferedReader(new InputStreamReader(socket.getInputStream())).readLine());
    IO.println(InetAddress.getByName("10.2.0.1").getHostName());
}
