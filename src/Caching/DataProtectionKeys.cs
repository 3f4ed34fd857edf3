using System.Xml.Linq;
using Microsoft.AspNetCore.DataProtection.Repositories;
using RaftKv.Hosting;

namespace RaftKv.Caching;

/// <summary>
/// The key ring of Data Protection, with one record for each key. The calls block: Data Protection has no other ones, and keeps the
/// key ring in memory for a day.
/// </summary>
/// <remarks>
/// Invariant: instances that start at once create one key: <c>DataProtectionKeysTests</c>. Each of them finds the key ring empty and
/// stores a key. An instance that has read the ring before the others stored theirs would refuse their cookies for a day. So only the
/// first key is stored. Data Protection reads the ring again after it has stored a key, and uses the key that it finds.
/// </remarks>
internal sealed class DataProtectionKeys(Tenant tenant) : IDeletableXmlRepository
{
    private const string Prefix = "data-protection:";
    private const string First = Prefix + "first";

    private volatile bool _isEmpty;

    public IReadOnlyCollection<XElement> GetAllElements()
    {
        var stored = SynchronousCall.Run(ReadAllAsync);
        _isEmpty = stored.Count == 0;
        return stored.ConvertAll(s => s.Element);
    }

    public void StoreElement(XElement element, string friendlyName)
    {
        ArgumentNullException.ThrowIfNull(element);
        var isFirst = _isEmpty && element.Name.LocalName == "key";
        var name = isFirst ? First : Prefix + (string.IsNullOrEmpty(friendlyName) ? $"{Guid.NewGuid()}" : friendlyName);
        var options = new WriteOptions { Condition = isFirst ? WriteCondition.IfAbsent : WriteCondition.None };
        SynchronousCall.Run(() => tenant.PutAsync(name, element.ToString(SaveOptions.DisableFormatting), options).AsTask());
        _isEmpty = false;
    }

    /// <summary>Deletes the chosen elements in their order. Stops at the first failure: a revocation must not end before its key.</summary>
    public bool DeleteElements(Action<IReadOnlyCollection<IDeletableElement>> chooseElements)
    {
        ArgumentNullException.ThrowIfNull(chooseElements);
        var stored = SynchronousCall.Run(ReadAllAsync);
        chooseElements(stored);
        try
        {
            foreach (var chosen in stored.Where(s => s.DeletionOrder is not null).OrderBy(s => s.DeletionOrder))
                SynchronousCall.Run(() => tenant.DeleteAsync(chosen.Key).AsTask());
            return true;
        }
        catch (RaftKvException)
        {
            return false;
        }
    }

    private async Task<List<StoredElement>> ReadAllAsync()
    {
        var stored = new List<StoredElement>();
        await foreach (var key in tenant.ScanAsync(Prefix).ConfigureAwait(false))
            stored.Add(new StoredElement(key.Key, XElement.Parse(key.Entry.Text)));
        return stored;
    }

    private sealed class StoredElement(ReadOnlyMemory<byte> key, XElement element) : IDeletableElement
    {
        public ReadOnlyMemory<byte> Key => key;

        public XElement Element => element;

        public int? DeletionOrder { get; set; }
    }
}
